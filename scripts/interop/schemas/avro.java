// Answers the questions of with_avro.py with Avro's Java library. The parser has the settings of Confluent's registry.

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.*;
import java.math.*;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.util.*;
import org.apache.avro.*;
import org.apache.avro.generic.*;
import org.apache.avro.io.*;
import org.apache.avro.util.RandomData;

class Answers {
    public static void main(String[] arguments) throws IOException {
        var json = new ObjectMapper();
        var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line; (line = input.readLine()) != null; ) {
            System.out.writeBytes(json.writeValueAsBytes(answer(json.readTree(line))));
            System.out.println();
        }
    }

    static Map<String, Object> answer(JsonNode question) throws IOException {
        Schema writer, reader;
        try {
            writer = new Schema.Parser().setValidateDefaults(false).parse(question.get("writer").asText());
            reader = new Schema.Parser().setValidateDefaults(false).parse(question.get("reader").asText());
        } catch (RuntimeException error) {
            return Map.of("error", error.toString());
        }
        var reasons = SchemaCompatibility.checkReaderWriterCompatibility(reader, writer).getResult().getIncompatibilities();
        List<Object> records = new ArrayList<>(), values = new ArrayList<>();
        for (Object value : randomValues(writer)) {
            var bytes = new ByteArrayOutputStream();
            new GenericDatumWriter<>(writer).write(value, EncoderFactory.get().directBinaryEncoder(bytes, null));
            records.add(bytes.toByteArray());
            values.add(plain(writer, value));
        }
        var messages = reasons.stream().map(reason -> reason.getType() + " " + reason.getMessage()).toList();
        return Map.of("text", writer.toString(), "reasons", messages, "records", records, "values", values);
    }

    /** A record that always contains itself has no values. */
    static List<Object> randomValues(Schema schema) {
        var values = new ArrayList<Object>();
        try {
            new RandomData(schema, 2, 1L).forEach(values::add);
        } catch (StackOverflowError error) {
            values.clear();
        }
        return values;
    }

    /** A value in the form that Ringlog shows. Jackson writes an array of bytes in base64. */
    static Object plain(Schema schema, Object value) {
        var members = new LinkedHashMap<String, Object>();
        switch (schema.getType()) {
            case UNION:
                return plain(schema.getTypes().get(GenericData.get().resolveUnion(schema, value)), value);
            case RECORD:
                schema.getFields().forEach(field -> members.put(field.name(), plain(field.schema(), ((GenericRecord) value).get(field.pos()))));
                return members;
            case MAP:
                ((Map<?, ?>) value).forEach((key, item) -> members.put(key.toString(), plain(schema.getValueType(), item)));
                return members;
            case ARRAY:
                return ((List<?>) value).stream().map(item -> plain(schema.getElementType(), item)).toList();
            case BYTES, FIXED:
                byte[] bytes = value instanceof GenericFixed fixed ? fixed.bytes() : ((ByteBuffer) value).array();
                return schema.getLogicalType() instanceof LogicalTypes.Decimal decimal && bytes.length > 0
                        ? new BigDecimal(new BigInteger(bytes), decimal.getScale())
                        : bytes;
            case STRING, ENUM:
                return value.toString();
            default:
                return value;
        }
    }
}
