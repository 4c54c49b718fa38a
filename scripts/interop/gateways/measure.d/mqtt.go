package main

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"time"
)

// ask sends a short packet of MQTT 3.1.1, and reads a reply of this length.
func ask(connection net.Conn, kind byte, rest []byte, length int) ([]byte, error) {
	reply := make([]byte, length)
	if _, err := connection.Write(append([]byte{kind, byte(len(rest))}, rest...)); err != nil {
		return nil, err
	}
	_, err := io.ReadFull(connection, reply)
	return reply, err
}

func text(value string) []byte {
	return append([]byte{0, byte(len(value))}, value...)
}

// join tries once a second until it has a session that stays. It returns whether that was there before.
func join(address, name string) (net.Conn, bool) {
	for ; ; time.Sleep(time.Second) {
		if connection, err := net.Dial("tcp", address); err == nil {
			reply, err := ask(connection, 0x10, append(append(text("MQTT"), 4, 0, 0, 0), text(name)...), 4)
			if err == nil && reply[3] == 0 {
				return connection, reply[2] == 1
			}
			connection.Close()
		}
	}
}

func kibOf(process string) (kib int) {
	_, line, _ := bytes.Cut(must(os.ReadFile("/proc/"+process+"/status")), []byte("RssAnon:"))
	must(fmt.Sscan(string(line), &kib))
	return kib
}

// fleet connects devices with a subscription each, and then waits for a restart of the broker.
func fleet(address string, devices int, process string) {
	first, _ := join(address, "first")
	publish := func() { must(ask(first, 0x32, append(text("a"), 0, 1), 4)) }
	rate, time50 := repeat([]func(){publish})
	fmt.Printf("one message at a time with QoS 1: %.0f a second, median %.0f µs\n", rate, time50)
	before := kibOf(process)
	var joined, back sync.WaitGroup
	joined.Add(devices)
	for number := range devices {
		back.Go(func() {
			name := fmt.Sprint("device-", number)
			connection, _ := join(address, name)
			must(ask(connection, 0x82, append(append([]byte{0, 1}, text("to/"+name+"/#")...), 1), 5))
			joined.Done()
			_, _ = io.Copy(io.Discard, connection)
			connection.Close()
			connection, isPresent := join(address, name)
			if !isPresent {
				check(fmt.Errorf("%s has lost its session", name))
			}
			go io.Copy(io.Discard, connection)
		})
	}
	joined.Wait()
	time.Sleep(turn)
	fmt.Printf("%d clients: %.1f KiB each\n", devices, float64(kibOf(process)-before)/float64(devices))
	_, _ = io.Copy(io.Discard, first)
	killed := time.Now()
	back.Wait()
	fmt.Printf("all are back %.1f s after kill -9\n", time.Since(killed).Seconds())
}
