import java.io.BufferedInputStream;
import java.io.BufferedOutputStream;
import java.io.DataInputStream;
import java.io.DataOutputStream;
import java.io.IOException;
import java.net.Socket;
import java.nio.charset.StandardCharsets;
import java.util.HashSet;
import java.util.Set;

/**
 * Exits with 0 if a broker is in sync for every partition that it holds. Kafka relies on the other replicas for
 * what a broker has not synced, so a broker that is still catching up counts as down.
 *
 * <p>The arguments are the broker's address, its port and its id. This sends one Metadata request of version 4 by
 * hand, because loading Kafka's client would take many times as long.
 */
public final class InSync {
    private static final int METADATA = 3;
    private static final int VERSION = 4;
    private static final int REQUEST_BYTES = 15;
    private static final int TIMEOUT_MS = 1000;

    public static void main(String[] arguments) throws IOException {
        int broker = Integer.parseInt(arguments[2]);
        try (Socket socket = new Socket(arguments[0], Integer.parseInt(arguments[1]))) {
            socket.setSoTimeout(TIMEOUT_MS);
            requestAllTopics(new DataOutputStream(new BufferedOutputStream(socket.getOutputStream())));
            DataInputStream response = new DataInputStream(new BufferedInputStream(socket.getInputStream()));
            skipToTopics(response);
            for (int topics = response.readInt(); topics > 0; topics--) {
                checkTopic(response, broker);
            }
        }
    }

    private static void requestAllTopics(DataOutputStream request) throws IOException {
        request.writeInt(REQUEST_BYTES);
        request.writeShort(METADATA);
        request.writeShort(VERSION);
        request.writeInt(0); // the correlation id
        request.writeShort(-1); // no client id
        request.writeInt(-1); // all topics
        request.writeBoolean(false); // create none
        request.flush();
    }

    private static void skipToTopics(DataInputStream response) throws IOException {
        response.readInt(); // the size
        response.readInt(); // the correlation id
        response.readInt(); // the throttle time
        for (int brokers = response.readInt(); brokers > 0; brokers--) {
            response.readInt(); // the id
            readString(response); // the host
            response.readInt(); // the port
            readString(response); // the rack
        }
        readString(response); // the cluster's id
        response.readInt(); // the controller's id
    }

    private static void checkTopic(DataInputStream response, int broker) throws IOException {
        response.readShort(); // the error code
        String topic = readString(response);
        response.readBoolean(); // whether it is internal
        for (int partitions = response.readInt(); partitions > 0; partitions--) {
            response.readShort(); // the error code
            int partition = response.readInt();
            response.readInt(); // the leader
            Set<Integer> replicas = readIds(response);
            Set<Integer> inSync = readIds(response);
            if (replicas.contains(broker) && !inSync.contains(broker)) {
                System.out.printf("the broker is not in sync for %s-%d%n", topic, partition);
                System.exit(1);
            }
        }
    }

    private static String readString(DataInputStream response) throws IOException {
        int length = Math.max(0, response.readShort()); // -1 stands for null
        return new String(response.readNBytes(length), StandardCharsets.UTF_8);
    }

    private static Set<Integer> readIds(DataInputStream response) throws IOException {
        Set<Integer> ids = new HashSet<>();
        for (int count = response.readInt(); count > 0; count--) {
            ids.add(response.readInt());
        }
        return ids;
    }
}
