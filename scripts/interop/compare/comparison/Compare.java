import java.nio.file.Path;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.concurrent.CompletableFuture;

/**
 * Sends the same requests to Kafka and to Ringlog, and compares the answers field by field. Kafka's own
 * classes write the requests and read the answers. The script `compare` starts the brokers and this program.
 *
 * <p>A session is a text file. Lines without indentation are titles. Each request after a title is indented
 * by four spaces, and its other lines by more: the name of the request, its versions (`all`, or numbers;
 * default: the newest), and its fields as JSON. Fields that are missing have Kafka's defaults. `$name` stands
 * for a value that was kept, and `$time` for an hour ago. There are these commands too:
 * <pre>
 *     keep NAME /path/of/field       keeps a value of the last answer
 *     wait MILLISECONDS
 *     start CONNECTION REQUEST       sends a request on another connection
 *     finish CONNECTION              waits for its answer
 * </pre>
 * A session for brokers with logins has these too, and no `start`:
 * <pre>
 *     users NAME...                  names users besides `admin`, before the first request
 *     as NAME...                     these users send each of the next requests; `each`: all but `admin`
 *     allow USER OPERATION KINDS NAME [HOST]
 *                                    adds rules; so does `deny`. A NAME that ends with three dots is a prefix
 * </pre>
 */
final class Compare {
    /** Arguments: the addresses of Kafka and Ringlog, the list of known differences, and the sessions. */
    public static void main(String[] args) throws Exception {
        var kafka = args[0];
        var ringlog = args[1];
        var known = new Known(Path.of(args[2]));
        var steps = new ArrayList<Step>();
        for (var file : List.of(args).subList(3, args.length)) {
            steps.addAll(Step.readAll(Path.of(file)));
        }
        var versions = Versions.common(kafka, ringlog);
        var time = System.currentTimeMillis() - Answers.HOUR_MS;
        var other = CompletableFuture.supplyAsync(() -> new Session(kafka, versions, time).run(steps));
        var ours = new Session(ringlog, versions, time).run(steps);
        var theirs = other.join();

        var differences = new Differences(known);
        theirs.forEach((asked, answer) -> differences.compare(asked, answer, ours.get(asked)));
        differences.print();
        var unasked = new HashSet<>(versions.all.keySet());
        steps.forEach(step -> unasked.remove(step.api()));
        if (steps.stream().anyMatch(step -> step.verb().equals("users"))) {
            // The connections send these themselves.
            unasked.removeIf(api -> api.name.startsWith("Sasl") || api.name.equals("ApiVersions"));
        }
        if (!unasked.isEmpty()) {
            System.out.println("not compared: " + unasked.stream().map(api -> api.name).sorted().toList());
        }
        // Some of the sessions have only some of the differences.
        var unused = unasked.isEmpty() ? known.unused() : List.<String>of();
        unused.forEach(row -> System.out.println("no longer a difference, remove it from the list: " + row));
        System.out.printf("%d answers compared: %d differences, and %d known ones%n",
            theirs.size(), differences.rows.size(), known.found);
        System.exit(differences.rows.size() + unused.size() > 0 ? 1 : 0);
    }
}
