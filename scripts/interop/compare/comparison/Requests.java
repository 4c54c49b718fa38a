import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.lang.reflect.ParameterizedType;
import java.lang.reflect.Type;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collection;
import java.util.HashMap;
import java.util.Map;
import java.util.regex.Pattern;
import java.util.stream.IntStream;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.compress.Compression;
import org.apache.kafka.common.protocol.Message;
import org.apache.kafka.common.record.internal.BaseRecords;
import org.apache.kafka.common.record.internal.MemoryRecords;
import org.apache.kafka.common.record.internal.RecordBatch;
import org.apache.kafka.common.record.internal.SimpleRecord;

/** Makes requests from JSON. Fields that it does not name have Kafka's defaults. */
final class Requests {
    private static final Pattern KEPT = Pattern.compile("\\$(\\w+)([+-]\\d+)?");

    /** Values of earlier answers, by the names that the session gives them. */
    final Map<String, JsonNode> kept = new HashMap<>();
    private final long time;

    Requests(long time) {
        this.time = time;
        kept.put("time", new ObjectMapper().valueToTree(time));
    }

    <T> T fill(T message, JsonNode json) throws Exception {
        for (var field : json.properties()) {
            var name = "set" + field.getKey().substring(0, 1).toUpperCase() + field.getKey().substring(1);
            var setter = Arrays.stream(message.getClass().getMethods())
                .filter(method -> method.getName().equals(name)).findFirst();
            var found = setter.orElseThrow(() -> new IllegalArgumentException(
                message.getClass().getSimpleName() + " has no field " + field.getKey()));
            found.invoke(message, convert(field.getValue(), found.getGenericParameterTypes()[0]));
        }
        return message;
    }

    private Object convert(JsonNode given, Type type) throws Exception {
        var json = resolve(given);
        if (json.isNull()) {
            return null;
        }
        if (type instanceof ParameterizedType list) {
            return addAll(new ArrayList<>(), json, list.getActualTypeArguments()[0]);
        }
        var kind = (Class<?>) type;
        if (Collection.class.isAssignableFrom(kind)) {
            var element = ((ParameterizedType) kind.getGenericSuperclass()).getActualTypeArguments()[0];
            return addAll((Collection<?>) kind.getConstructor().newInstance(), json, element);
        }
        if (Message.class.isAssignableFrom(kind)) {
            return fill(kind.getConstructor().newInstance(), json);
        }
        return switch (kind.getSimpleName()) {
            case "boolean" -> json.asBoolean();
            case "byte", "Byte" -> (byte) json.asInt();
            case "short" -> (short) json.asInt();
            case "int", "Integer" -> json.asInt();
            case "long", "Long" -> json.asLong();
            case "double" -> json.asDouble();
            case "String" -> json.asText();
            case "byte[]" -> bytes(json.asText());
            case "Uuid" -> Uuid.fromString(json.asText());
            case "BaseRecords" -> records(json);
            default -> throw new IllegalArgumentException("no rule for fields of type " + kind);
        };
    }

    @SuppressWarnings("unchecked")
    private Object addAll(Collection<?> collection, JsonNode json, Type element) throws Exception {
        for (var one : json) {
            ((Collection<Object>) collection).add(convert(one, element));
        }
        return collection;
    }

    /** Replaces `$name`, and adds the number in `$name+5`. */
    private JsonNode resolve(JsonNode json) {
        var name = KEPT.matcher(json.isTextual() ? json.asText() : "");
        if (!name.matches()) {
            return json;
        }
        var value = kept.get(name.group(1));
        if (value == null) {
            throw new IllegalArgumentException("nothing is kept as " + name.group(1));
        }
        var more = name.group(2);
        return more == null ? value : new ObjectMapper().valueToTree(value.asLong() + Long.parseLong(more));
    }

    private static byte[] bytes(String text) {
        return text.getBytes(StandardCharsets.UTF_8);
    }

    /**
     * Makes a batch: {values: ['a', 'b'], keys: ['k', null], times: [0, 5], codec: 'zstd', producer: '$id',
     * epoch: 0, sequence: 0}. All but the values can be missing. `transactional: true` makes it a part of a
     * transaction, `copies: 2` makes two batches, `damage: true` changes a byte, `untimed: true` gives the
     * records no time, and `repeat: 9` makes the values longer.
     */
    private BaseRecords records(JsonNode json) {
        var values = json.path("values");
        var isTimed = !json.path("untimed").asBoolean();
        var records = new SimpleRecord[values.size()];
        for (var index = 0; index < records.length; index++) {
            var key = json.path("keys").path(index);
            var at = isTimed ? time + json.path("times").path(index).asLong(index) : RecordBatch.NO_TIMESTAMP;
            var value = values.get(index);
            records[index] = new SimpleRecord(at, key.isTextual() ? bytes(key.asText()) : null,
                value.isNull() ? null : bytes(value.asText().repeat(json.path("repeat").asInt(1))));
        }
        var codec = Compression.of(json.path("codec").asText("none")).build();
        var producer = resolve(json.path("producer")).asLong(RecordBatch.NO_PRODUCER_ID);
        var epoch = (short) resolve(json.path("epoch")).asInt(producer < 0 ? -1 : 0);
        var sequence = json.path("sequence").asInt(producer < 0 ? -1 : 0);
        var made = json.path("transactional").asBoolean()
            ? MemoryRecords.withTransactionalRecords(codec, producer, epoch, sequence, records)
            : MemoryRecords.withIdempotentRecords(codec, producer, epoch, sequence, records);
        var batch = made.buffer();
        var copies = json.path("copies").asInt(1);
        var all = ByteBuffer.allocate(batch.remaining() * copies);
        IntStream.range(0, copies).forEach(copy -> all.put(batch.duplicate()));
        if (json.path("damage").asBoolean()) {
            all.put(all.position() - 1, (byte) ~all.get(all.position() - 1));
        }
        return MemoryRecords.readableRecords(all.flip());
    }
}
