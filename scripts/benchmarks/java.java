import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Properties;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/** Drives two brokers in turn with the same producer, and compares them. See scripts/benchmarks/java. */
class Producers {
  static final int RECORDS = 10;
  static final int PARTITIONS = 3;
  static final int REPLAYED = 100_000;
  static final long RUN_NS = 3_000_000_000L;

  /** What is measured: it begins, ends, and is on stable storage. */
  interface Step {
    void run() throws Exception;
  }

  static class Broker {
    final String name;
    final String address;
    double[] perSecond;
    double[] medianUs;

    Broker(String name, String address) throws Exception {
      this.name = name;
      this.address = address;
      try (Admin admin = admin()) {
        var topic = new NewTopic("peers", Optional.of(PARTITIONS), Optional.empty());
        admin.createTopics(List.of(topic.configs(Map.of("flush.messages", "1")))).all().get();
      }
    }

    Admin admin() {
      return Admin.create(Map.of("bootstrap.servers", address));
    }

    KafkaProducer<byte[], byte[]> producer(String transactionalId) {
      Properties settings = new Properties();
      settings.put("bootstrap.servers", address);
      // By default, the client waits 5 ms for more records before it sends one.
      settings.put("linger.ms", "0");
      if (transactionalId != null) {
        settings.put("transactional.id", transactionalId);
      }
      return new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer());
    }

    Step records() {
      var producer = producer(null);
      var record = new ProducerRecord<byte[], byte[]>("peers", 0, null, new byte[1024]);
      return () -> producer.send(record).get();
    }

    Step transactions() throws Exception {
      var producer = producer("peers");
      producer.initTransactions();
      // Kafka answers before the state of a transaction is on stable storage, unless its topic says otherwise.
      var flush = new AlterConfigOp(new ConfigEntry("flush.messages", "1"), AlterConfigOp.OpType.SET);
      var state = new ConfigResource(ConfigResource.Type.TOPIC, "__transaction_state");
      try (Admin admin = admin()) {
        admin.incrementalAlterConfigs(Map.of(state, List.of(flush))).all().get();
      }
      byte[] value = new byte[100];
      return () -> {
        producer.beginTransaction();
        for (int record = 0; record < RECORDS; record++) {
          producer.send(new ProducerRecord<>("peers", record % PARTITIONS, null, value));
        }
        producer.commitTransaction();
      };
    }

    /** Reads a log of 100 MB from its beginning. */
    Step replays() throws Exception {
      try (Admin admin = admin(); var producer = producer(null)) {
        admin.createTopics(List.of(new NewTopic("replay", Optional.of(1), Optional.empty()))).all().get();
        for (int record = 0; record < REPLAYED; record++) {
          producer.send(new ProducerRecord<>("replay", new byte[1000]));
        }
      }
      var settings = Map.<String, Object>of("bootstrap.servers", address, "max.poll.records", 10_000);
      var consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer());
      var log = List.of(new TopicPartition("replay", 0));
      consumer.assign(log);
      return () -> {
        consumer.seekToBeginning(log);
        for (int read = 0; read < REPLAYED; ) {
          read += consumer.poll(Duration.ofSeconds(10)).count();
        }
      };
    }

    void measure(Step step) throws Exception {
      long begin = System.nanoTime(), now = begin;
      long[] took = new long[1 << 20];
      int done = 0;
      while (now - begin < RUN_NS) {
        step.run();
        long end = System.nanoTime();
        took[done++] = end - now;
        now = end;
      }
      Arrays.sort(took, 0, done);
      perSecond = with(perSecond, done * 1e9 / (now - begin));
      medianUs = with(medianUs, took[done / 2] / 1e3);
    }
  }

  static double[] with(double[] all, double next) {
    double[] more = Arrays.copyOf(all, all.length + 1);
    more[all.length] = next;
    return more;
  }

  static double median(double[] all) {
    double[] sorted = all.clone();
    Arrays.sort(sorted);
    return sorted[sorted.length / 2];
  }

  static void compare(String what, int rounds, Broker kafka, Step ofKafka, Broker ringlog, Step ofRinglog)
      throws Exception {
    // The first run of each is a warm-up.
    kafka.measure(ofKafka);
    ringlog.measure(ofRinglog);
    for (Broker broker : List.of(kafka, ringlog)) {
      broker.perSecond = broker.medianUs = new double[0];
    }
    for (int round = 0; round < rounds; round++) {
      kafka.measure(ofKafka);
      ringlog.measure(ofRinglog);
      ringlog.measure(ofRinglog);
      kafka.measure(ofKafka);
    }
    System.out.printf("%-14s %12s %10s%n", what, "per second", "p50, µs");
    for (Broker broker : List.of(kafka, ringlog)) {
      System.out.printf("  %-12s %12.1f %10.0f%n", broker.name, median(broker.perSecond), median(broker.medianUs));
    }
    double more = median(ringlog.perSecond) / median(kafka.perSecond);
    double less = median(ringlog.medianUs) / median(kafka.medianUs);
    System.out.printf("  %-12s %12.2f %10.2f%n%n", "ratio", more, less);
  }

  public static void main(String[] arguments) throws Exception {
    var kafka = new Broker("Kafka", arguments[0]);
    var ringlog = new Broker("Ringlog", arguments[1]);
    kafka.perSecond = kafka.medianUs = ringlog.perSecond = ringlog.medianUs = new double[0];
    int rounds = Integer.parseInt(arguments[2]);
    compare("records", rounds, kafka, kafka.records(), ringlog, ringlog.records());
    compare("transactions", rounds, kafka, kafka.transactions(), ringlog, ringlog.transactions());
    compare("replays", rounds, kafka, kafka.replays(), ringlog, ringlog.replays());
    System.exit(0);
  }
}
