import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.node.*;
import java.lang.reflect.Method;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.util.*;
import java.util.regex.*;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.message.*;
import org.apache.kafka.common.protocol.*;
import org.apache.kafka.common.protocol.types.*;
import org.apache.kafka.common.utils.AppInfoParser;
import org.apache.kafka.coordinator.group.generated.CoordinatorRecordType;
import org.apache.kafka.coordinator.transaction.generated.*;

/**
 * Chooses values for the fields that a version of a message has, and lets Kafka's classes write the message.
 * Each field has another value, so that fields in the wrong order make other bytes.
 */
class Golden {
    private static final JsonNodeFactory JSON = JsonNodeFactory.instance;
    private static final JsonNode NO_ELEMENTS = JSON.arrayNode();
    private static final int CORRELATION = 77;

    /** Fields that must have a certain value, by name. */
    private final Map<String, JsonNode> fixed;
    /** Whether tagged fields are written, too. Those in `fixed` always are. */
    private final boolean withTags;
    /** The number of the last field. Its value is made from it. */
    private int last = 0;

    Golden(Map<String, JsonNode> fixed, boolean withTags) {
        this.fixed = fixed;
        this.withTags = withTags;
    }

    /**
     * The values of a struct. If it is full, all fields have a value, and arrays have a full element and one
     * that is not. Otherwise, fields are null where that is allowed, and arrays have one element.
     */
    ObjectNode struct(Schema schema, boolean isFull) {
        ObjectNode node = JSON.objectNode();
        for (BoundField field : schema.fields()) {
            if (field.def.type instanceof TaggedFields tagged) {
                for (Field each : tagged.fields().values()) {
                    if (withTags && isFull || fixed.containsKey(each.name)) put(node, each, isFull);
                }
            } else {
                put(node, field.def, isFull);
            }
        }
        return node;
    }

    /** Schemas name their fields like `error_code`, and JSON like `errorCode`. */
    private void put(ObjectNode node, Field field, boolean isFull) {
        Matcher words = Pattern.compile("_(.)").matcher(field.name);
        String name = words.replaceAll(word -> word.group(1).toUpperCase(Locale.ROOT));
        JsonNode value = fixed.get(field.name);
        node.set(name, value == null ? value(field.type, isFull) : value);
    }

    private JsonNode value(Type type, boolean isFull) {
        if (type.isNullable() && !isFull) return JSON.nullNode();
        if (type instanceof Schema schema) return struct(schema, isFull);
        if (type.isArray()) {
            ArrayNode elements = JSON.arrayNode();
            if (isFull) elements.add(value(type.arrayElementType().get(), true));
            return elements.add(value(type.arrayElementType().get(), false));
        }
        last++;
        String name = type.toString().replaceAll("COMPACT_|NULLABLE_", "");
        return switch (name) {
            case "BOOLEAN" -> JSON.booleanNode(isFull);
            case "INT8" -> JSON.numberNode(last % 128);
            case "INT16", "UINT16" -> JSON.numberNode(0x100 + last);
            case "INT32" -> JSON.numberNode(0x1000000 + last);
            case "INT64" -> JSON.numberNode(0x100000000000000L + last);
            case "FLOAT64" -> JSON.numberNode(last + 0.5);
            case "UUID" -> JSON.textNode(new Uuid(last, ~last).toString());
            // The last letter has two bytes.
            case "STRING" -> JSON.textNode("s" + last + "\u00e9");
            case "BYTES", "RECORDS" -> {
                // A compact length of more than 127 has two bytes.
                byte[] bytes = new byte[isFull ? 128 : 1];
                Arrays.fill(bytes, (byte) last);
                yield JSON.binaryNode(bytes);
            }
            default -> throw new IllegalArgumentException("no value for " + name);
        };
    }

    /** The message of a class of Kafka with these values. */
    static Message message(Class<?> kind, JsonNode values, int version) throws ReflectiveOperationException {
        Class<?> converter = Class.forName(kind.getName() + "JsonConverter");
        Method read = converter.getMethod("read", JsonNode.class, short.class);
        return (Message) read.invoke(null, values, (short) version);
    }

    static String hex(ByteBuffer bytes) {
        return HexFormat.of().formatHex(MessageUtil.byteBufferToArray(bytes));
    }

    static String hex(Message message, short version) {
        return hex(MessageUtil.toByteBufferAccessor(message, version).buffer());
    }

    static void request(ApiKeys api, short version, boolean isFull) throws ReflectiveOperationException {
        Schema schema = api.messageType.requestSchemas()[version];
        JsonNode values = new Golden(Map.of(), true).struct(schema, isFull);
        Message body = message(api.messageType.newRequest().getClass(), values, version);
        RequestHeaderData header = new RequestHeaderData()
            .setRequestApiKey(api.id)
            .setRequestApiVersion(version)
            .setCorrelationId(CORRELATION)
            .setClientId(isFull ? "a client" : null);
        String frame = hex(header, api.requestHeaderVersion(version)) + hex(body, version);
        System.out.println("request " + api.messageType.name + " " + version + " " + frame);
    }

    static void reply(String kind, ApiKeys api, short version, Golden golden, boolean isFull)
            throws ReflectiveOperationException {
        JsonNode values = golden.struct(api.messageType.responseSchemas()[version], isFull);
        Message body = message(api.messageType.newResponse().getClass(), values, version);
        ResponseHeaderData header = new ResponseHeaderData().setCorrelationId(CORRELATION);
        String frame = hex(header, api.responseHeaderVersion(version)) + hex(body, version);
        System.out.println(kind + " " + api.messageType.name + " " + version + " " + frame);
    }

    /** The replies of a broker that never throttles. */
    static void fetched(short version, int recordBytes) throws ReflectiveOperationException {
        Map<String, JsonNode> fixed = Map.of(
            "throttle_time_ms", JSON.numberNode(0), "preferred_read_replica", JSON.numberNode(-1),
            "records", JSON.binaryNode(new byte[recordBytes]));
        reply("fetched", ApiKeys.FETCH, version, new Golden(fixed, false), true);
    }

    /** The key and the value of a record in `__consumer_offsets`. */
    static void record(CoordinatorRecordType type, int version, Map<String, JsonNode> fixed, boolean isFull)
            throws ReflectiveOperationException {
        Golden golden = new Golden(fixed, false);
        Class<?> keyClass = type.newRecordKey().getClass(), valueClass = type.newRecordValue().getClass();
        Message key = message(keyClass, golden.struct(schema(keyClass, 0), true), 0);
        Message value = message(valueClass, golden.struct(schema(valueClass, version), isFull), version);
        System.out.println("record " + type + " " + version
            + " " + hex(MessageUtil.toCoordinatorTypePrefixedByteBuffer((ApiMessage) key))
            + " " + hex(MessageUtil.toVersionPrefixedByteBuffer((short) version, value)));
    }

    /** The key and the value of a record in `__transaction_state`, with the number of this state. */
    static void transaction(int status, boolean isFull) throws ReflectiveOperationException {
        Golden golden = new Golden(Map.of("transaction_status", JSON.numberNode(status)), false);
        Message key = message(TransactionLogKey.class, golden.struct(schema(TransactionLogKey.class, 0), true), 0);
        ObjectNode values = golden.struct(schema(TransactionLogValue.class, 0), true);
        if (!isFull) values.set("transactionPartitions", NO_ELEMENTS);
        Message value = message(TransactionLogValue.class, values, 0);
        System.out.println("transaction log 0 " + hex(MessageUtil.toVersionPrefixedByteBuffer((short) 0, key))
            + " " + hex(MessageUtil.toVersionPrefixedByteBuffer((short) 0, value)));
    }

    static Schema schema(Class<?> kind, int version) throws ReflectiveOperationException {
        return ((Schema[]) kind.getField("SCHEMAS").get(null))[version];
    }

    /** The partitions of a member of a classic group. */
    static void assignment(short version) throws ReflectiveOperationException {
        Class<?> kind = ConsumerProtocolAssignment.class;
        JsonNode values = new Golden(Map.of(), true).struct(schema(kind, version), true);
        Message assignment = message(kind, values, version);
        System.out.println("assignment consumer " + version + " "
            + hex(MessageUtil.toVersionPrefixedByteBuffer(version, assignment)));
    }

    public static void main(String[] arguments) throws ReflectiveOperationException {
        System.out.println("# Made by scripts/generate/kafka-golden with Kafka " + AppInfoParser.getVersion());
        Scanner page = new Scanner(System.in, StandardCharsets.UTF_8);
        Pattern row = Pattern.compile("\\| (\\d+) \\| \\w+ \\| (\\d+) to (\\d+) \\|");
        while (page.hasNextLine()) {
            Matcher named = row.matcher(page.nextLine());
            if (!named.matches()) continue;
            ApiKeys api = ApiKeys.forId(Integer.parseInt(named.group(1)));
            int first = Math.max(Integer.parseInt(named.group(2)), api.oldestVersion());
            for (short version = (short) first; version <= Integer.parseInt(named.group(3)); version++) {
                for (boolean isFull : new boolean[] {true, false}) {
                    request(api, version, isFull);
                    reply("reply", api, version, new Golden(Map.of(), true), isFull);
                    if (api == ApiKeys.FETCH) fetched(version, isFull ? 200 : 0);
                }
            }
        }
        for (short version = 0; version <= ConsumerProtocolAssignment.HIGHEST_SUPPORTED_VERSION; version++) {
            assignment(version);
        }
        Map<String, JsonNode> withTopicId = Map.of("topic_id", JSON.textNode(new Uuid(7, 8).toString()));
        Map<String, JsonNode> revoking = Map.of("state", JSON.numberNode(1));
        Map<String, JsonNode> stable =
            Map.of("state", JSON.numberNode(0), "partitions_pending_revocation", NO_ELEMENTS);
        record(CoordinatorRecordType.OFFSET_COMMIT, 4, withTopicId, true);
        record(CoordinatorRecordType.GROUP_METADATA, 3, Map.of(), true);
        record(CoordinatorRecordType.GROUP_METADATA, 3, Map.of(), false);
        record(CoordinatorRecordType.CONSUMER_GROUP_METADATA, 0, Map.of(), true);
        record(CoordinatorRecordType.CONSUMER_GROUP_MEMBER_METADATA, 0, Map.of(), true);
        record(CoordinatorRecordType.CONSUMER_GROUP_MEMBER_METADATA, 0, Map.of(), false);
        record(CoordinatorRecordType.CONSUMER_GROUP_CURRENT_MEMBER_ASSIGNMENT, 0, revoking, true);
        record(CoordinatorRecordType.CONSUMER_GROUP_CURRENT_MEMBER_ASSIGNMENT, 0, stable, true);
        for (int status = 0; status <= 5; status++) transaction(status, status != 0);
    }
}
