import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;

/**
 * Formats, starts and uses one broker on loopback, so that the JVM can archive the classes of all three programs.
 * Starts from that archive take about half the CPU time.
 */
public final class Training {
    private static final long TIME_LIMIT_MILLIS = 180_000;

    /** Each is a function and its value. */
    private static final List<String> OPERATIONS = List.of(
            "'setup','value':[0,1]",
            "'send','value':[['send',0,1]]",
            "'subscribe','value':[0,1]",
            "'txn','value':[['send',0,2],['poll'],['send',1,3]]",
            "'txn','value':[['send',0,4],['abort']]",
            "'poll','value':[['poll']]",
            "'assign','value':[0,1]",
            "'commit','value':{'0':1}",
            "'poll','value':[['poll',{'0':0}]]",
            "'crash','value':[]");

    public static void main(String[] arguments) throws Exception {
        start(() -> {
            Thread.sleep(TIME_LIMIT_MILLIS);
            Runtime.getRuntime().halt(1);
        });
        String address = "127.0.0.1:" + freePort();
        String config = writeConfig(Path.of(arguments[0]), address);
        String[] format = {"format", "-t", "dHJhaW5pbmctY2x1c3Rlcg", "-c", config};
        kafka.tools.StorageTool.execute(format, System.out);
        start(() -> kafka.Kafka.main(new String[] {config}));
        var client = new Client(new Client.Settings(new String[] {"--peers=" + address, "--timeout=100"}));
        // The consumer gets its first records only in a later round.
        for (int round = 0; round < 3; round++) {
            for (String operation : OPERATIONS) {
                client.submit(("{'id':0,'process':0,'f':" + operation + "}").replace('\'', '"')).get();
            }
        }
        System.exit(0);
    }

    private static String writeConfig(Path folder, String address) throws IOException {
        String controller = "127.0.0.1:" + freePort();
        var lines = List.of(
                "process.roles=broker,controller",
                "node.id=1",
                "controller.quorum.voters=1@" + controller,
                "listeners=PLAINTEXT://" + address + ",CONTROLLER://" + controller,
                "controller.listener.names=CONTROLLER",
                "offsets.topic.replication.factor=1",
                "offsets.topic.num.partitions=1",
                "group.initial.rebalance.delay.ms=0",
                "transaction.state.log.replication.factor=1",
                "transaction.state.log.min.isr=1",
                "transaction.state.log.num.partitions=1",
                "log.cleaner.dedupe.buffer.size=2097152",
                "log.dirs=" + folder.resolve("data"));
        return Files.write(folder.resolve("server.properties"), lines).toString();
    }

    private static int freePort() throws IOException {
        try (var socket = new ServerSocket(0, 1, InetAddress.getLoopbackAddress())) {
            return socket.getLocalPort();
        }
    }

    private interface Task {
        void run() throws Exception;
    }

    private static void start(Task task) {
        var thread = new Thread(() -> {
            try {
                task.run();
            } catch (Exception error) {
                error.printStackTrace();
            }
        });
        thread.setDaemon(true);
        thread.start();
    }
}
