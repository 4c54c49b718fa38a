import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.node.ArrayNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.lang.reflect.Method;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.regex.MatchResult;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.message.FetchResponseData;
import org.apache.kafka.common.message.ShareFetchResponseData;
import org.apache.kafka.common.record.internal.BaseRecords;
import org.apache.kafka.common.record.internal.MemoryRecords;
import org.apache.kafka.common.record.internal.Record;
import org.apache.kafka.common.record.internal.RecordBatch;

/** Turns answers into fields that are the same for brokers that behave the same. */
final class Answers {
    /** Fields with values that every broker chooses for itself. */
    private static final Set<String> CHOSEN = Set.of(
        "memberId", "leader", "topicId", "producerId", "clusterId", "sessionId", "port", "logDir");
    private static final Set<String> NOTHING = Set.of("''", "null", "-1", "0", Uuid.ZERO_UUID.toString());
    static final long HOUR_MS = 3_600_000;
    private static final Set<String> SIZES = Set.of("totalBytes", "usableBytes", "partitionSize");
    /** Fields that say which element of a list it is. */
    private static final List<String> KEYS = List.of(
        "name", "topicName", "topic", "topicId", "partitionIndex", "partition", "index", "batchIndex",
        "groupId", "group", "memberId", "resourceName", "apiKey", "nodeId", "brokerId", "key", "user", "principal");

    private final Map<String, String> firstSeen = new HashMap<>();
    private final long time;

    Answers(long time) {
        this.time = time;
    }

    static JsonNode json(Connection.Answer answer) throws Exception {
        var data = answer.body().getClass();
        Method write = Class.forName(data.getName() + "JsonConverter").getMethod("write", data, short.class);
        var json = (ObjectNode) write.invoke(null, answer.body(), answer.version());
        if (answer.body() instanceof FetchResponseData fetched) {
            var partitions = fetched.responses().stream().flatMap(topic -> topic.partitions().stream());
            addRecords(partitions.map(partition -> partition.records()), json);
        } else if (answer.body() instanceof ShareFetchResponseData fetched) {
            var partitions = fetched.responses().stream().flatMap(topic -> topic.partitions().stream());
            addRecords(partitions.map(partition -> partition.records()), json);
        }
        if (answer.unread() > 0) {
            json.put("unread bytes", answer.unread());
        }
        return json;
    }

    /** `all` has the records of each partition, in the order of the answer. */
    private static void addRecords(Stream<BaseRecords> all, JsonNode json) {
        var next = all.iterator();
        for (var topic : json.path("responses")) {
            for (var element : topic.path("partitions")) {
                var partition = (ObjectNode) element;
                partition.remove("recordsSizeInBytes");
                if (next.next() instanceof MemoryRecords records) {
                    var batches = partition.putArray("batches");
                    records.batches().forEach(batch -> describe(batch, batches.addObject()));
                } else {
                    partition.put("batches", "null");
                }
            }
        }
    }

    private static void describe(RecordBatch batch, ObjectNode json) {
        json.put("baseOffset", batch.baseOffset()).put("lastOffset", batch.lastOffset())
            .put("isValid", batch.isValid()).put("compression", batch.compressionType().name)
            .put("timestampType", batch.timestampType().name).put("producerId", batch.producerId())
            .put("producerEpoch", batch.producerEpoch()).put("baseSequence", batch.baseSequence())
            .put("partitionLeaderEpoch", batch.partitionLeaderEpoch());
        ArrayNode records = json.putArray("records");
        for (Record record : batch) {
            records.add("%d at %d: %s=%s".formatted(record.offset(), record.timestamp(), text(record.key()),
                text(record.value())));
        }
    }

    private static String text(ByteBuffer bytes) {
        return bytes == null ? null : StandardCharsets.UTF_8.decode(bytes.duplicate()).toString();
    }

    Map<String, Object> fields(String step, JsonNode json) {
        var fields = new LinkedHashMap<String, Object>();
        add(step, "", "", json, fields);
        return fields;
    }

    private void add(String step, String path, String name, JsonNode json, Map<String, Object> fields) {
        if (json.isObject()) {
            var prefix = path.isEmpty() ? "" : path + ".";
            json.properties().forEach(
                field -> add(step, prefix + field.getKey(), field.getKey(), field.getValue(), fields));
        } else if (json.isArray() && json.path(0).isValueNode()) {
            var values = new ArrayList<String>();
            json.forEach(element -> values.add(value(step, name, element)));
            fields.put(path, values.toString());
        } else if (json.isArray()) {
            var labels = new ArrayList<String>();
            fields.put(path, new Labels(labels));
            for (var element : json) {
                var key = KEYS.stream().filter(element::has).findFirst();
                var label = key.map(one -> value(step, one, element.get(one))).orElse("");
                var count = labels.stream().filter(other -> other.split("#")[0].equals(label)).count();
                labels.add(count == 0 && key.isPresent() ? label : label + "#" + (count + 1));
                add(step, path + "[" + labels.get(labels.size() - 1) + "]", name, element, fields);
            }
        } else {
            fields.put(path, value(step, name, json));
        }
    }

    /** The value, or a name for it if brokers choose it: the step where it was seen first. */
    private String value(String step, String name, JsonNode json) {
        var text = json.isTextual() && json.asText().isEmpty() ? "''" : json.asText();
        if (name.equals("errorMessage") && !json.isNull()) {
            return text.equals("''") ? text : "(text)";
        }
        if (SIZES.contains(name) && json.asLong() > 0) {
            return "(bytes)";
        }
        if (CHOSEN.contains(name) && !NOTHING.contains(text)) {
            var first = firstSeen.putIfAbsent(text, step);
            return first == null || first.equals(step) ? "(new)" : "(of: " + first + ")";
        }
        return Pattern.compile("\\b1\\d{12}\\b").matcher(text).replaceAll(this::nameTime);
    }

    private String nameTime(MatchResult found) {
        var since = Long.parseLong(found.group()) - time;
        if (since >= 0 && since < HOUR_MS / 2) {
            return Matcher.quoteReplacement("$time+" + since);
        }
        return since >= HOUR_MS && since < 2 * HOUR_MS ? "(now)" : found.group();
    }
}
