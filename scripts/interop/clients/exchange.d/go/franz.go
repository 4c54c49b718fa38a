package main

import (
	"context"
	"os"

	"github.com/twmb/franz-go/pkg/kgo"
)

var franzCodecs = map[string]kgo.CompressionCodec{
	"none":   kgo.NoCompression(),
	"gzip":   kgo.GzipCompression(),
	"snappy": kgo.SnappyCompression(),
	"lz4":    kgo.Lz4Compression(),
	"zstd":   kgo.ZstdCompression(),
}

func writeWithFranz(address, codec string, count int) {
	client, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.ProducerBatchCompression(franzCodecs[codec]))
	check(err)
	headers := []kgo.RecordHeader{{Key: "client", Value: []byte("franz-go")}}
	for number := range count {
		record := &kgo.Record{Topic: codec, Key: key(number), Value: value(number), Headers: headers}
		client.Produce(context.Background(), record, func(_ *kgo.Record, err error) { check(err) })
	}
	check(client.Flush(context.Background()))
}

func readWithFranz(address string, topics []string, take func(string, []byte, []byte, []byte)) {
	client, err := kgo.NewClient(
		kgo.SeedBrokers(address), kgo.ConsumerGroup("franz-go"), kgo.ConsumeTopics(topics...),
		kgo.Rack(os.Getenv("RACK")))
	check(err)
	for {
		fetched := client.PollFetches(context.Background())
		check(fetched.Err())
		fetched.EachRecord(func(record *kgo.Record) {
			take(record.Topic, record.Headers[0].Value, record.Key, record.Value)
		})
	}
}
