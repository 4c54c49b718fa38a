import com.fasterxml.jackson.core.json.JsonReadFeature;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.json.JsonMapper;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import org.apache.kafka.common.acl.AclOperation;
import org.apache.kafka.common.acl.AclPermissionType;
import org.apache.kafka.common.message.ApiMessageType;
import org.apache.kafka.common.message.MetadataRequestData;
import org.apache.kafka.common.message.MetadataRequestData.MetadataRequestTopic;
import org.apache.kafka.common.message.MetadataResponseData;
import org.apache.kafka.common.resource.PatternType;
import org.apache.kafka.common.resource.ResourceType;

/** Sends all requests of the steps to one broker. */
final class Session {
    /** Errors that pass: clients ask again when the leader or the coordinator is not there yet, or busy. */
    private static final Set<Integer> TEMPORARY = Set.of(5, 6, 14, 15, 16, 51);
    /** After these, a broker may need a moment to know the change. */
    private static final Set<String> CHANGES = Set.of(
        "CreateTopics", "DeleteTopics", "CreatePartitions", "AlterConfigs", "IncrementalAlterConfigs");
    private static final int MOMENT_MS = 400;

    private final String address;
    private final Versions versions;
    private final Requests requests;
    private final Answers answers;
    private final Map<String, Connection> connections = new HashMap<>();
    private final Map<String, Asked> started = new HashMap<>();
    private final Map<Asked, Map<String, Object>> results = new LinkedHashMap<>();
    private JsonNode last;
    /** The users that the brokers know. If there are none, connections do not log in. */
    private final List<String> users = new ArrayList<>();
    /** Those that send the next requests, one after the other. */
    private List<String> senders = List.of(Connection.ADMIN);

    Session(String address, Versions versions, long time) {
        this.address = address;
        this.versions = versions;
        this.requests = new Requests(time);
        this.answers = new Answers(time);
    }

    /** Returns the fields of the answer to each request. */
    Map<Asked, Map<String, Object>> run(List<Step> steps) {
        for (var step : steps) {
            try {
                run(step);
            } catch (Exception error) {
                throw new IllegalStateException(address + ": " + step.title() + ": " + error, error);
            }
        }
        return results;
    }

    private void run(Step step) throws Exception {
        switch (step.verb()) {
            case "wait" -> Thread.sleep(Long.parseLong(step.rest()));
            case "keep" -> {
                var words = step.rest().split(" ");
                requests.kept.put(words[0], last.at(words[1]));
            }
            case "users" -> users.addAll(List.of(step.rest().split(" ")));
            case "as" -> senders = step.rest().equals("each") ? users : List.of(step.rest().split(" "));
            case "finish" -> finish(step.rest());
            case "start" -> start(step, step.chosen(versions.all.get(step.api())).get(0));
            case "ask" -> {
                for (var user : senders) {
                    for (var version : step.chosen(versions.all.get(step.api()))) {
                        ask(users.isEmpty() ? step : step.as(user), version);
                    }
                }
            }
            default -> throw new IllegalArgumentException("unknown command " + step.verb());
        }
    }

    private void start(Step step, short version) throws Exception {
        var asked = new Asked(step.title(), step.api().name, String.valueOf(version));
        for (var count = 2; results.containsKey(asked); count++) {
            asked = new Asked(step.title(), step.api().name, version + "#" + count);
        }
        results.put(asked, Map.of());
        started.put(step.connection(), asked);
        send(step, version);
    }

    private void send(Step step, short version) throws Exception {
        var connection = connections.get(step.connection());
        if (connection == null) {
            connection = connect(step.connection());
            connections.put(step.connection(), connection);
        }
        var body = requests.fill(step.api().newRequest(), step.body());
        connection.send(step.api(), version, body);
    }

    private Connection connect(String user) throws IOException {
        var connection = new Connection(address);
        if (!users.isEmpty()) {
            connection.logIn(user);
        }
        return connection;
    }

    private Connection.Answer finish(String connection) throws Exception {
        var answer = connections.get(connection).receive();
        var asked = started.get(connection);
        if (answer.body() == null) {
            connections.remove(connection).close();
            results.put(asked, Map.of("connection", answer.failure()));
        } else {
            last = Answers.json(answer);
            results.put(asked, answers.fields(asked.title(), last));
        }
        return answer;
    }

    private void ask(Step step, short version) throws Exception {
        start(step, version);
        if (!connections.get(step.connection()).isWaiting()) {
            return;
        }
        for (var tries = 1; ; tries++) {
            var answer = finish(step.connection());
            var codes = Stream.of("errorCode", "partitionErrorCode")
                .flatMap(name -> last.findValues(name).stream());
            if (tries == 100 || answer.body() == null || codes.noneMatch(code -> TEMPORARY.contains(code.asInt()))) {
                break;
            }
            Thread.sleep(100);
            send(step, version);
        }
        if (step.api() == ApiMessageType.CREATE_TOPICS && !step.body().path("validateOnly").asBoolean()) {
            awaitTopics(last.path("topics"));
        }
        var codes = last.findValues("errorCode");
        if (CHANGES.contains(step.api().name) && codes.stream().anyMatch(code -> code.asInt() == 0)) {
            Thread.sleep(MOMENT_MS);
        }
    }

    private void awaitTopics(JsonNode created) throws Exception {
        var request = new MetadataRequestData().setAllowAutoTopicCreation(false);
        for (var topic : created) {
            if (topic.path("errorCode").asInt() == 0) {
                request.topics().add(new MetadataRequestTopic().setName(topic.path("name").asText()));
            }
        }
        try (var connection = connect(Connection.ADMIN)) {
            for (var tries = 0; tries < 100; tries++) {
                connection.send(ApiMessageType.METADATA, (short) 9, request);
                var known = (MetadataResponseData) connection.receive().body();
                if (known.topics().stream().allMatch(topic -> topic.errorCode() == 0)) {
                    return;
                }
                Thread.sleep(100);
            }
        }
    }
}

/** A line of a session: a request, or a command about the answers. */
record Step(String title, String verb, String connection, ApiMessageType api, String versions, String rest) {
    private static final ObjectMapper JSON = JsonMapper.builder()
        .enable(JsonReadFeature.ALLOW_UNQUOTED_FIELD_NAMES, JsonReadFeature.ALLOW_SINGLE_QUOTES).build();
    private static final Map<String, ApiMessageType> APIS = Arrays.stream(ApiMessageType.values())
        .collect(Collectors.toMap(api -> api.name, api -> api));
    private static final Pattern REQUEST =
        Pattern.compile("(?:start (\\w+) )?(\\w+)(?: ([\\d,]+|all))? (\\{.*)");

    static List<Step> readAll(Path file) throws IOException {
        var steps = new ArrayList<Step>();
        var title = "";
        // A request goes on as long as lines are indented more than its first one.
        for (var line : Files.readString(file).replaceAll("\n {8,}", " ").split("\n")) {
            if (line.isBlank() || line.startsWith("#")) {
                continue;
            }
            if (!line.startsWith(" ")) {
                title = line.strip();
                continue;
            }
            steps.add(read(title, line.strip()));
        }
        return steps;
    }

    private static Step read(String title, String line) {
        var request = REQUEST.matcher(line.matches("(allow|deny) .*") ? rule(line.split(" ")) : line);
        if (!request.matches()) {
            var words = line.split(" ", 2);
            return new Step(title, words[0], "main", null, null, words[1]);
        }
        var api = APIS.get(request.group(2));
        if (api == null) {
            throw new IllegalArgumentException(title + ": Kafka has no request " + request.group(2));
        }
        var starts = request.group(1) != null;
        var connection = starts ? request.group(1) : "main";
        return new Step(
            title, starts ? "start" : "ask", connection, api, request.group(3), request.group(4));
    }

    /** The request that adds a rule. */
    private static String rule(String[] words) {
        var isPrefix = words[4].endsWith("...");
        var creations = Arrays.stream(words[3].split(",")).map(kind -> """
            {permissionType: %d, principal: 'User:%s', operation: %d, resourceType: %d, resourceName: '%s', \
            resourcePatternType: %d, host: '%s'}""".formatted(
            AclPermissionType.fromString(words[0]).code(), words[1], AclOperation.fromString(words[2]).code(),
            ResourceType.fromString(kind).code(), words[4].replace("...", ""),
            (isPrefix ? PatternType.PREFIXED : PatternType.LITERAL).code(), words.length > 5 ? words[5] : "*"));
        return creations.collect(Collectors.joining(", ", "CreateAcls {creations: [", "]}"));
    }

    /** The same request on the connection of a user. */
    Step as(String user) {
        return new Step(title + ", as " + user, verb, user, api, versions, rest);
    }

    ObjectNode body() {
        try {
            return (ObjectNode) JSON.readTree(rest);
        } catch (IOException error) {
            throw new IllegalArgumentException(title + ": " + error.getMessage());
        }
    }

    List<Short> chosen(Versions.Range range) {
        if (versions == null) {
            return List.of(range.newest());
        }
        return switch (versions) {
            case "all" -> IntStream.rangeClosed(range.oldest(), range.newest())
                .mapToObj(one -> (short) one).toList();
            default -> Arrays.stream(versions.split(",")).map(Short::valueOf).toList();
        };
    }
}

/** A request of a session. The version says too if it is not the first such request after the title. */
record Asked(String title, String api, String version) {}
