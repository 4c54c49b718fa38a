// The load of scripts/interop/gateways/measure.
package main

import (
	"log"
	"os"
	"slices"
	"strconv"
	"sync"
	"time"
)

const turn = 3 * time.Second

var body = make([]byte, 1024)

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// repeat runs each step again and again for one turn, all at once. It returns the steps a second, and their
// median time in microseconds.
func repeat(steps []func()) (float64, float64) {
	var all []time.Duration
	var lock sync.Mutex
	var running sync.WaitGroup
	began := time.Now()
	for _, step := range steps {
		running.Go(func() {
			for before := time.Now(); before.Sub(began) < turn; before = time.Now() {
				step()
				lock.Lock()
				all = append(all, time.Since(before))
				lock.Unlock()
			}
		})
	}
	running.Wait()
	return float64(len(all)) / time.Since(began).Seconds(), float64(median(all).Microseconds())
}

func median[T float64 | time.Duration](values []T) T {
	slices.Sort(values)
	return values[len(values)/2]
}

func main() {
	switch arguments := os.Args[2:]; os.Args[1] {
	case "confirms":
		compareConfirms(arguments[0], arguments[1])
	case "temporary":
		temporaryQueues(arguments[0])
	case "fleet":
		fleet(arguments[0], must(strconv.Atoi(arguments[1])), arguments[2])
	}
}
