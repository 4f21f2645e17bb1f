import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.concurrent.TimeUnit.SECONDS;

import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import io.etcd.jetcd.Watch.Watcher;
import java.io.File;
import java.time.Instant;
import java.util.List;
import java.util.Map;
import java.util.Scanner;
import java.util.concurrent.ConcurrentHashMap;
import java.util.stream.IntStream;

/** Uses one node through jetcd, with a password. tests/tests/system/etcd/jetcd.rs runs it. */
public class Steps {
    static final int PATIENCE_SECONDS = 120;
    static final ByteSequence KEY = bytes("app/key");

    final Client client;
    /** The revision of the last response to each watcher. */
    final Map<Integer, Long> seen = new ConcurrentHashMap<>();
    /** jetcd also reports errors that it gets over, so they only explain a failure. */
    final Map<String, Integer> errors = new ConcurrentHashMap<>();

    Steps(String url, File ca) throws Exception {
        client = Client.builder()
            .endpoints(url)
            .authority("127.0.0.1")
            .sslContext(tls -> tls.trustManager(ca))
            .user(bytes("user0"))
            .password(bytes("password0"))
            .build();
    }

    /** The arguments are: SCENARIO --endpoints URL --cacert FILE. */
    public static void main(String[] arguments) {
        // Without an exit, the threads of jetcd keep the program running.
        try {
            var steps = new Steps(arguments[2], new File(arguments[4]));
            switch (arguments[0]) {
                case "first-calls" -> steps.firstCalls();
                case "many-watchers" -> steps.manyWatchers();
                case "expired-token" -> steps.expiredToken();
                default -> throw new IllegalArgumentException(arguments[0]);
            }
            System.exit(0);
        } catch (Throwable failure) {
            failure.printStackTrace(System.out);
            System.exit(1);
        }
    }

    /** jetcd logs in once for each call that finds no token. */
    void firstCalls() throws Exception {
        var gets = IntStream.range(0, 300).mapToObj(i -> client.getKVClient().get(KEY)).toList();
        for (var get : gets) {
            get.get(PATIENCE_SECONDS, SECONDS);
        }
    }

    /** Each watcher has a stream. 0.7.7 closes only its half, and cancels only a confirmed watcher. */
    void manyWatchers() throws Exception {
        put();
        var watchers = watch(9000);
        reach(watchers);
        watchers.forEach(Watcher::close);
        put();
        for (int i = 0; i < 9000; i++) {
            watch(1).forEach(Watcher::close);
        }
        put();
    }

    /** The test gives tokens 10 s. */
    void expiredToken() throws Exception {
        put();
        var watchers = watch(60);
        reach(watchers);
        SECONDS.sleep(12);
        System.out.println("please restart 0");
        new Scanner(System.in).nextLine();
        // An earlier put would get a new token before the watchers come back with the old one.
        SECONDS.sleep(5);
        reach(watchers);
    }

    List<Watcher> watch(int count) {
        return IntStream.range(0, count).mapToObj(i -> client.getWatchClient().watch(
            KEY,
            response -> seen.put(i, response.getHeader().getRevision()),
            error -> errors.merge(error.toString(), 1, Integer::sum))).toList();
    }

    /** Puts until each watcher has a new event, because jetcd creates watchers in the background. */
    void reach(List<Watcher> watchers) throws Exception {
        var deadline = Instant.now().plusSeconds(PATIENCE_SECONDS);
        for (long first = put(); ; put()) {
            SECONDS.sleep(1);
            long reached = seen.values().stream().filter(revision -> revision >= first).count();
            if (reached == watchers.size()) {
                return;
            }
            if (Instant.now().isAfter(deadline)) {
                throw new AssertionError(reached + " of " + watchers.size() + " watchers go on: " + errors);
            }
        }
    }

    long put() throws Exception {
        return client.getKVClient().put(KEY, KEY).get(PATIENCE_SECONDS, SECONDS).getHeader().getRevision();
    }

    static ByteSequence bytes(String text) {
        return ByteSequence.from(text, UTF_8);
    }
}
