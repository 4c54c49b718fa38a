import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginCallbackHandler;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Kafka's own client. Arguments: ADDRESS NAME WAY SECRET RECORDS */
class Logins {
    public static void main(String[] args) throws Exception {
        var name = args[1];
        var settings = new HashMap<String, Object>(login(name, args[2], args[3]));
        settings.putAll(Map.of("bootstrap.servers", args[0], "group.id", name, "auto.offset.reset", "earliest",
            "ssl.truststore.type", "PEM", "ssl.truststore.location", "ca.pem"));
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
            var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of(name));
            for (var number = 0; number < Integer.parseInt(args[4]); number++) {
                var value = Integer.toString(number);
                producer.send(new ProducerRecord<>(name, value)).get();
                var read = consumer.poll(Duration.ofMinutes(1));
                if (read.count() != 1 || !read.iterator().next().value().equals(value)) {
                    throw new AssertionError("expected record " + value);
                }
                Thread.sleep(1_000);
            }
        }
    }

    private static Map<String, Object> login(String name, String way, String secret) throws Exception {
        if (way.equals("certificate")) {
            return Map.of("security.protocol", "SSL", "ssl.keystore.type", "PEM", "ssl.keystore.location", secret);
        }
        var modules = "org.apache.kafka.common.security.";
        if (way.equals("OAUTHBEARER")) {
            var url = "file:" + Files.writeString(Path.of("token"), secret).toAbsolutePath();
            System.setProperty("org.apache.kafka.sasl.oauthbearer.allowed.urls", url);
            return Map.of("security.protocol", "SASL_SSL", "sasl.mechanism", way,
                "sasl.jaas.config", modules + "oauthbearer.OAuthBearerLoginModule required;",
                "sasl.login.callback.handler.class", OAuthBearerLoginCallbackHandler.class,
                "sasl.oauthbearer.token.endpoint.url", url);
        }
        var module = modules + (way.equals("PLAIN") ? "plain.PlainLoginModule" : "scram.ScramLoginModule");
        return Map.of("security.protocol", "SASL_SSL", "sasl.mechanism", way,
            "sasl.jaas.config", "%s required username='%s' password='%s';".formatted(module, name, secret));
    }
}
