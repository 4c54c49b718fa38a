package main

import (
	"context"
	"os"

	"github.com/IBM/sarama"
)

var saramaCodecs = map[string]sarama.CompressionCodec{
	"none":   sarama.CompressionNone,
	"gzip":   sarama.CompressionGZIP,
	"snappy": sarama.CompressionSnappy,
	"lz4":    sarama.CompressionLZ4,
	"zstd":   sarama.CompressionZSTD,
}

func newSaramaConfig() *sarama.Config {
	config := sarama.NewConfig()
	// The default since 1.38. The earlier one cannot read zstd.
	config.Version = sarama.V2_1_0_0
	return config
}

func writeWithSarama(address, codec string, count int) {
	config := newSaramaConfig()
	config.Producer.Compression = saramaCodecs[codec]
	config.Producer.Return.Successes = true
	producer, err := sarama.NewSyncProducer([]string{address}, config)
	check(err)
	headers := []sarama.RecordHeader{{Key: []byte("client"), Value: []byte(os.Args[1])}}
	messages := make([]*sarama.ProducerMessage, count)
	for number := range messages {
		messages[number] = &sarama.ProducerMessage{
			Topic: codec, Key: sarama.ByteEncoder(key(number)), Value: sarama.ByteEncoder(value(number)),
			Headers: headers,
		}
	}
	check(producer.SendMessages(messages))
	check(producer.Close())
}

func readWithSarama(address string, topics []string, take func(string, []byte, []byte, []byte)) {
	config := newSaramaConfig()
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	group, err := sarama.NewConsumerGroup([]string{address}, os.Args[1], config)
	check(err)
	messages := make(claimed)
	go func() {
		for {
			check(group.Consume(context.Background(), topics, messages))
		}
	}()
	for message := range messages {
		take(message.Topic, message.Headers[0].Value, message.Key, message.Value)
	}
}

// The messages of all partitions.
type claimed chan *sarama.ConsumerMessage

func (claimed) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (claimed) Cleanup(sarama.ConsumerGroupSession) error { return nil }
func (all claimed) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for message := range claim.Messages() {
		all <- message
		session.MarkMessage(message, "")
	}
	return nil
}
