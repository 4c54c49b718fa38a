package main

import (
	"context"
	"time"

	"github.com/segmentio/kafka-go"
)

func writeWithKafkaGo(address, codec string, count int) {
	var compression kafka.Compression
	if codec != "none" {
		check(compression.UnmarshalText([]byte(codec)))
	}
	writer := &kafka.Writer{
		Addr: kafka.TCP(address), Topic: codec, Balancer: &kafka.Hash{}, Compression: compression,
		RequiredAcks: kafka.RequireAll,
	}
	headers := []kafka.Header{{Key: "client", Value: []byte("kafka-go")}}
	messages := make([]kafka.Message, count)
	for number := range messages {
		messages[number] = kafka.Message{Key: key(number), Value: value(number), Headers: headers}
	}
	check(writer.WriteMessages(context.Background(), messages...))
	check(writer.Close())
}

func readWithKafkaGo(address string, topics []string, take func(string, []byte, []byte, []byte)) {
	reader := kafka.NewReader(kafka.ReaderConfig{
		Brokers: []string{address}, GroupID: "kafka-go", GroupTopics: topics, StartOffset: kafka.FirstOffset,
		// By default, it commits each record before it returns the next one.
		CommitInterval: time.Second,
	})
	for {
		message, err := reader.ReadMessage(context.Background())
		check(err)
		take(message.Topic, message.Headers[0].Value, message.Key, message.Value)
	}
}
