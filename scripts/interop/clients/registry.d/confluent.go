// The serializers of confluent-kafka-go. Arguments: see scripts/interop/clients/registry.
package main

import (
	"fmt"
	"log"
	"os"
	"path/filepath"

	registry "github.com/confluentinc/confluent-kafka-go/v2/schemaregistry"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry/serde"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry/serde/avrov2"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry/serde/jsonschema"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry/serde/protobuf"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
)

type Customer struct {
	Name string `avro:"name" json:"name"`
}

type Order struct {
	ID       int32    `avro:"id" json:"id"`
	Customer Customer `avro:"customer" json:"customer"`
}

func check(err error) {
	if err != nil {
		log.Panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func main() {
	action, url, folder := os.Args[1], os.Args[2], os.Args[3]
	client := must(registry.NewClient(registry.NewConfig(url)))
	var files descriptorpb.FileDescriptorSet
	check(proto.Unmarshal(must(os.ReadFile(folder+"/descriptors")), &files))
	descriptor := must(must(protodesc.NewFiles(&files)).FindDescriptorByName("shop.Order")).(protoreflect.MessageDescriptor)
	order, message := Order{7, Customer{"Zoë"}}, dynamicpb.NewMessage(descriptor)
	check(protojson.Unmarshal([]byte(`{"id":7,"customer":{"name":"Zoë"}}`), message))

	if action == "write" {
		write := func(topic string, serializer serde.Serializer, value any) {
			check(os.WriteFile(filepath.Join(folder, topic), must(serializer.Serialize(topic, value)), 0o600))
		}
		write("go-avro", must(avrov2.NewSerializer(client, serde.ValueSerde, avrov2.NewSerializerConfig())), &order)
		write("go-json", must(jsonschema.NewSerializer(client, serde.ValueSerde, jsonschema.NewSerializerConfig())), &order)
		write("go-protobuf", must(protobuf.NewSerializer(client, serde.ValueSerde, protobuf.NewSerializerConfig())), message)
		return
	}
	for kind, deserializer := range map[string]serde.Deserializer{
		"avro":     must(avrov2.NewDeserializer(client, serde.ValueSerde, avrov2.NewDeserializerConfig())),
		"json":     must(jsonschema.NewDeserializer(client, serde.ValueSerde, jsonschema.NewDeserializerConfig())),
		"protobuf": must(protobuf.NewDeserializer(client, serde.ValueSerde, protobuf.NewDeserializerConfig())),
	} {
		for _, file := range must(filepath.Glob(folder + "/*-" + kind)) {
			var found any = &Order{}
			if kind == "protobuf" {
				found = dynamicpb.NewMessage(descriptor)
			}
			check(deserializer.DeserializeInto(filepath.Base(file), must(os.ReadFile(file)), found))
			if read, is := found.(*Order); is && *read != order || !is && !proto.Equal(found.(proto.Message), message) {
				check(fmt.Errorf("%s has %v", file, found))
			}
		}
	}
}
