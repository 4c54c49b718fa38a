import java.nio.file.*;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.api.common.typeinfo.Types;
import org.apache.flink.api.connector.source.util.ratelimit.RateLimiterStrategy;
import org.apache.flink.configuration.*;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.datagen.source.DataGeneratorSource;
import org.apache.flink.connector.kafka.sink.*;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

/** Writes the numbers from 0 on to a topic. Another run goes on from the last checkpoint of the one before. */
class Numbers {
    public static void main(String[] args) throws Exception {
        String address = args[0];
        Path checkpoints = Path.of(args[1]);
        long count = Long.parseLong(args[2]);
        Configuration config = new Configuration();
        config.set(CheckpointingOptions.CHECKPOINT_STORAGE, "filesystem");
        config.set(CheckpointingOptions.CHECKPOINTS_DIRECTORY, checkpoints.toUri().toString());
        config.set(
            CheckpointingOptions.EXTERNALIZED_CHECKPOINT_RETENTION,
            ExternalizedCheckpointRetention.RETAIN_ON_CANCELLATION);
        try (var files = Files.walk(checkpoints)) {
            files.filter(file -> file.endsWith("_metadata"))
                .max((one, next) -> Long.compare(one.toFile().lastModified(), next.toFile().lastModified()))
                .ifPresent(last -> config.set(StateRecoveryOptions.SAVEPOINT_PATH, last.getParent().toString()));
        }
        var environment = StreamExecutionEnvironment.getExecutionEnvironment(config);
        environment.setParallelism(2);
        environment.enableCheckpointing(200);
        var source = new DataGeneratorSource<>(
            String::valueOf, count, RateLimiterStrategy.perSecond(5000), Types.STRING);
        var records = KafkaRecordSerializationSchema.<String>builder()
            .setTopic("numbers").setValueSerializationSchema(new SimpleStringSchema()).build();
        var sink = KafkaSink.<String>builder()
            .setBootstrapServers(address).setRecordSerializer(records)
            .setDeliveryGuarantee(DeliveryGuarantee.EXACTLY_ONCE)
            .setTransactionNamingStrategy(TransactionNamingStrategy.valueOf(args[3]))
            .setTransactionalIdPrefix("numbers").setProperty("transaction.timeout.ms", "60000").build();
        environment.fromSource(source, WatermarkStrategy.noWatermarks(), "numbers").sinkTo(sink);
        environment.execute();
    }
}
