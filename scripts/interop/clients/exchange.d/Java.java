import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.header.Header;
import org.apache.kafka.common.header.internals.RecordHeader;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Kafka's own client, in any version from 0.11 on. */
class Java {
    public static void main(String[] args) throws Exception {
        if (args[1].equals("write")) {
            write(args[0], args[2], args[3], Integer.parseInt(args[4]));
        } else {
            read(args[0], args[2], Integer.parseInt(args[3]), List.of(args).subList(4, args.length));
        }
    }

    private static void write(String client, String address, String codec, int count) {
        var settings = Map.<String, Object>of("bootstrap.servers", address, "compression.type", codec);
        var headers = List.<Header>of(new RecordHeader("client", client.getBytes()));
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            for (var number = 0; number < count; number++) {
                var key = "key " + number % 100;
                producer.send(new ProducerRecord<>(codec, null, key, "value " + number, headers), (stored, error) -> {
                    if (error != null) {
                        error.printStackTrace();
                        Runtime.getRuntime().halt(1);
                    }
                });
            }
        }
    }

    private static void read(String client, String address, int count, List<String> topics) throws Exception {
        var settings = Map.<String, Object>of(
            "bootstrap.servers", address, "group.id", client, "auto.offset.reset", "earliest",
            "client.rack", System.getenv().getOrDefault("RACK", ""));
        var text = new StringDeserializer();
        try (var consumer = new KafkaConsumer<>(settings, text, text)) {
            consumer.subscribe(topics);
            var lines = new StringBuilder();
            while (count > 0) {
                for (var record : poll(consumer)) {
                    var writer = new String(record.headers().lastHeader("client").value());
                    lines.append(record.topic()).append("\t").append(writer).append("\t")
                        .append(record.key()).append("\t").append(record.value()).append("\n");
                    count--;
                }
                System.out.print(lines);
                lines.setLength(0);
            }
        }
    }

    /** Versions before 2.0 have only a method with milliseconds, and those from 4.0 on do not have that. */
    @SuppressWarnings("unchecked")
    private static ConsumerRecords<String, String> poll(KafkaConsumer<String, String> consumer) throws Exception {
        Object records;
        try {
            records = KafkaConsumer.class.getMethod("poll", Duration.class).invoke(consumer, Duration.ofSeconds(1));
        } catch (NoSuchMethodException older) {
            records = KafkaConsumer.class.getMethod("poll", long.class).invoke(consumer, 1_000L);
        }
        return (ConsumerRecords<String, String>) records;
    }
}
