import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.regex.Pattern;
import java.util.stream.Collectors;

/** The fields that differ, with the versions in which they do. */
final class Differences {
    private record Row(String title, String api, String field, String kafka, String ringlog) {}

    final Map<Row, List<String>> rows = new LinkedHashMap<>();
    private final Known known;

    Differences(Known known) {
        this.known = known;
    }

    void compare(Asked asked, Map<String, Object> kafka, Map<String, Object> ringlog) {
        var fields = new ArrayList<>(kafka.keySet());
        ringlog.keySet().stream().filter(field -> !kafka.containsKey(field)).forEach(fields::add);
        var missing = new ArrayList<String>();
        for (var field : fields) {
            var theirs = kafka.getOrDefault(field, "(absent)");
            var ours = ringlog.getOrDefault(field, "(absent)");
            if (theirs.equals(ours) || missing.stream().anyMatch(field::startsWith)) {
                continue;
            }
            if (theirs instanceof Labels all && ours instanceof Labels others) {
                theirs = all.without(others);
                ours = others.without(all);
                all.without(others).forEach(label -> missing.add(field + "[" + label + "]"));
                others.without(all).forEach(label -> missing.add(field + "[" + label + "]"));
            }
            var row = new Row(asked.title(), asked.api(), field, theirs.toString(), ours.toString());
            if (!known.has("%s | %s %s | %s | %s | %s".formatted(
                row.title, row.api, asked.version(), field, row.kafka, row.ringlog))) {
                rows.computeIfAbsent(row, same -> new ArrayList<>()).add(asked.version());
            }
        }
    }

    void print() {
        rows.forEach((row, versions) -> System.out.printf("%s | %s %s | %s | %s | %s%n",
            row.title, row.api, String.join(",", versions), row.field, row.kafka, row.ringlog));
    }
}

/** Which elements a list has. Their order does not matter: Kafka has none. */
record Labels(List<String> all) {
    List<String> without(Labels others) {
        return all.stream().filter(label -> !others.all.contains(label)).sorted().toList();
    }

    @Override
    public boolean equals(Object other) {
        return other instanceof Labels labels && Set.copyOf(all).equals(Set.copyOf(labels.all));
    }

    @Override
    public int hashCode() {
        return Set.copyOf(all).hashCode();
    }

    @Override
    public String toString() {
        return all.toString();
    }
}

/** The list of known differences. A reason is not indented, and the patterns after it are. */
final class Known {
    private final Map<String, Pattern> rows = new LinkedHashMap<>();
    private final Set<String> used = new HashSet<>();
    int found;

    Known(Path file) throws IOException {
        for (var line : Files.readAllLines(file)) {
            if (line.startsWith("    ")) {
                var parts = Arrays.stream(line.strip().split("\\*", -1)).map(Pattern::quote);
                rows.put(line.strip(), Pattern.compile(parts.collect(Collectors.joining(".*"))));
            }
        }
    }

    boolean has(String difference) {
        var matching = rows.keySet().stream()
            .filter(row -> rows.get(row).matcher(difference).matches()).toList();
        used.addAll(matching);
        found += matching.isEmpty() ? 0 : 1;
        return !matching.isEmpty();
    }

    List<String> unused() {
        return rows.keySet().stream().filter(row -> !used.contains(row)).toList();
    }
}
