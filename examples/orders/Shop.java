import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * A shop that publishes each order to Kafka, and writes an invoice when it consumes it. It commits its offsets after
 * the invoices, so a crash between the two repeats them, unless the worker is idempotent.
 *
 * <p>Arguments: the IP address and the port of the shop, the broker, the file of invoices, and the worker's version.
 */
public final class Shop {
    public static void main(String[] arguments) throws IOException {
        String broker = arguments[2];
        Path invoices = Path.of(arguments[3]);
        Files.write(invoices, List.of(), StandardOpenOption.CREATE, StandardOpenOption.APPEND);
        serve(new InetSocketAddress(arguments[0], Integer.parseInt(arguments[1])), broker, invoices);
        work(broker, invoices, arguments[4].equals("idempotent"));
    }

    private static void serve(InetSocketAddress address, String broker, Path invoices) throws IOException {
        Map<String, Object> settings = Map.of("bootstrap.servers", broker, "enable.metrics.push", false);
        var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
        HttpServer server = HttpServer.create(address, 0);
        server.createContext("/orders", exchange -> {
            try {
                String order = new String(exchange.getRequestBody().readAllBytes());
                producer.send(new ProducerRecord<>("orders", order)).get();
                reply(exchange, 202, "accepted");
            } catch (ExecutionException | InterruptedException error) {
                reply(exchange, 500, error.toString());
            }
        });
        server.createContext("/invoices", exchange -> reply(exchange, 200, Files.readAllLines(invoices).toString()));
        server.start();
    }

    private static void reply(HttpExchange exchange, int status, String body) throws IOException {
        exchange.sendResponseHeaders(status, 0);
        try (var output = exchange.getResponseBody()) {
            output.write(body.getBytes());
        }
    }

    private static void work(String broker, Path invoices, boolean isIdempotent) throws IOException {
        Map<String, Object> settings = Map.of(
                "bootstrap.servers", broker,
                "group.id", "workers",
                "enable.auto.commit", false,
                "auto.offset.reset", "earliest",
                "session.timeout.ms", 10_000,
                "enable.metrics.push", false);
        var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
        consumer.subscribe(List.of("orders"));
        while (true) {
            var orders = consumer.poll(Duration.ofSeconds(1));
            for (var order : orders) {
                if (!isIdempotent || !Files.readAllLines(invoices).contains(order.value())) {
                    Files.write(invoices, List.of(order.value()), StandardOpenOption.APPEND);
                }
            }
            if (!orders.isEmpty()) {
                consumer.commitAsync();
            }
        }
    }
}
