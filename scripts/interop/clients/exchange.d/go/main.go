// Writes and reads records with clients that are written in Go.
// Arguments: CLIENT write ADDRESS CODEC COUNT, or CLIENT read ADDRESS COUNT TOPICS…
package main

import (
	"bufio"
	"fmt"
	"log"
	"os"
	"strconv"
)

type client struct {
	// Writes records to the topic with the name of the codec.
	write func(address, codec string, count int)
	// Reads until the program ends.
	read func(address string, topics []string, take func(topic string, header, key, value []byte))
}

var clients = map[string]client{
	"franz-go": {writeWithFranz, readWithFranz},
	"kafka-go": {writeWithKafkaGo, readWithKafkaGo},
	"sarama":   {writeWithSarama, readWithSarama},
	// The same code with the versions in old.mod and older.mod, which do not state the largest timestamp of a batch.
	"sarama-1.42": {writeWithSarama, readWithSarama},
	"sarama-1.27": {writeWithSarama, readWithSarama},
}

func main() {
	client, address := clients[os.Args[1]], os.Args[3]
	if os.Args[2] == "write" {
		client.write(address, os.Args[4], number(os.Args[5]))
		return
	}
	left := number(os.Args[4])
	lines := bufio.NewWriter(os.Stdout)
	client.read(address, os.Args[5:], func(topic string, header, key, value []byte) {
		fmt.Fprintf(lines, "%s\t%s\t%s\t%s\n", topic, header, key, value)
		left--
		if left == 0 {
			lines.Flush()
			os.Exit(0)
		}
	})
}

func number(text string) int {
	number, err := strconv.Atoi(text)
	check(err)
	return number
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func key(number int) []byte   { return fmt.Appendf(nil, "key %d", number%100) }
func value(number int) []byte { return fmt.Appendf(nil, "value %d", number) }
