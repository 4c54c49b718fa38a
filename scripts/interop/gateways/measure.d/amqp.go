package main

import (
	"fmt"

	amqp "github.com/rabbitmq/amqp091-go"
)

func connect(address string) (*amqp.Connection, *amqp.Channel) {
	connection := must(amqp.Dial("amqp://guest:guest@" + address))
	return connection, must(connection.Channel())
}

// confirms publishes to a quorum queue, from which one consumer takes and acknowledges all messages.
func confirms(address string, connections, inFlight int) (float64, float64) {
	connection, reader := connect(address)
	defer connection.Close()
	must(reader.QueueDeclare("jobs", true, false, false, false, amqp.Table{"x-queue-type": "quorum"}))
	defer reader.QueueDelete("jobs", false, false, false)
	check(reader.Qos(500, 0, false))
	deliveries := must(reader.Consume("jobs", "", false, false, false, false, nil))
	go func() {
		for delivery := range deliveries {
			_ = delivery.Ack(false)
		}
	}()
	var steps []func()
	for range connections {
		connection, writer := connect(address)
		defer connection.Close()
		check(writer.Confirm(false))
		for range inFlight {
			steps = append(steps, func() {
				message := amqp.Publishing{Body: body, DeliveryMode: amqp.Persistent}
				if !must(writer.PublishWithDeferredConfirm("", "jobs", false, false, message)).Wait() {
					check(fmt.Errorf("%s has refused a message", address))
				}
			})
		}
	}
	return repeat(steps)
}

// compareConfirms prints the medians of five turns, which the two brokers take one after the other.
func compareConfirms(ringlog, rabbitmq string) {
	fmt.Println("connections  in flight   Ringlog/s  RabbitMQ/s  ratio  Ringlog µs  RabbitMQ µs  ratio")
	for _, load := range [][2]int{{1, 1}, {32, 1}, {1, 256}} {
		var rates, times [2][]float64
		for range 5 {
			for side, address := range []string{ringlog, rabbitmq} {
				rate, time := confirms(address, load[0], load[1])
				rates[side], times[side] = append(rates[side], rate), append(times[side], time)
			}
		}
		a, b, c, d := median(rates[0]), median(rates[1]), median(times[0]), median(times[1])
		fmt.Printf("%11d %10d %11.0f %11.0f %6.2f %11.0f %12.0f %6.2f\n", load[0], load[1], a, b, a/b, c, d, c/d)
	}
}

// temporaryQueues declares, binds, consumes and deletes exclusive queues.
func temporaryQueues(address string) {
	for _, connections := range []int{1, 16} {
		var steps []func()
		for range connections {
			connection, channel := connect(address)
			defer connection.Close()
			steps = append(steps, func() {
				name := must(channel.QueueDeclare("", false, false, true, false, nil)).Name
				check(channel.QueueBind(name, name, "amq.direct", false, nil))
				must(channel.Consume(name, name, true, false, false, false, nil))
				must(channel.QueueDelete(name, false, false, false))
			})
		}
		rate, _ := repeat(steps)
		fmt.Printf("%.0f temporary queues a second, from %d connections\n", rate, connections)
	}
}
