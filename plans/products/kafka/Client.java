import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.net.InetSocketAddress;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.*;
import org.apache.kafka.common.errors.*;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * The workload `kafka` on Kafka's own client, as a shared program of assize's stdio protocol.
 *
 * <p>Each process has a thread, producers and consumers of its own. The library's retries stay on, since they are part
 * of what is tested. This code never sends anything twice, and answers `fail` only where it has not asked for a commit.
 */
public final class Client {
    private static final ObjectMapper JSON = new ObjectMapper();

    private final Settings settings;
    private final Map<Integer, Session> sessions = new HashMap<>();

    Client(Settings settings) {
        this.settings = settings;
    }

    public static void main(String[] arguments) throws Exception {
        var settings = readSettings(arguments);
        if (List.of(arguments).contains("--teardown")) {
            tearDown(settings);
            return;
        }
        var client = new Client(settings);
        var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            client.submit(line);
        }
        System.exit(0);
    }

    /** Exits if a setting is wrong. assize shows the end of the log, where a stack trace would hide the cause. */
    private static Settings readSettings(String[] arguments) {
        try {
            var settings = new Settings(arguments);
            settings.check();
            return settings;
        } catch (IllegalArgumentException | KafkaException error) {
            for (Throwable cause = error; cause != null; cause = cause.getCause()) {
                System.err.println(cause.getMessage());
            }
            System.exit(1);
            throw error;
        }
    }

    /** Hands an operation to the thread of its process, which prints the answer. */
    Future<?> submit(String line) throws IOException {
        JsonNode request = JSON.readTree(line);
        Session session = sessions.computeIfAbsent(request.get("process").asInt(), it -> new Session(settings, it));
        long received = System.nanoTime();
        return session.thread.submit(() -> {
            // It may have waited for an operation that assize has given up.
            boolean isLate = System.nanoTime() - received > settings.timeout.toNanos() / 2;
            String answer = isLate ? error("fail", "overloaded") : session.answer(request);
            System.out.println("{\"id\":" + request.get("id") + "," + answer + session.peerField() + "}");
        });
    }

    private static String error(String outcome, String reason) {
        return "\"outcome\":\"" + outcome + "\",\"error\":" + JSON.valueToTree(reason);
    }

    /** The name under which reports count an exception, or else its text. */
    private static String describe(Throwable error) {
        Throwable cause = error;
        while (cause.getCause() != null && !(cause instanceof ApiException)) {
            cause = cause.getCause();
        }
        // The library has retried until its own limit.
        if (cause instanceof RetriableException) {
            return "unavailable";
        }
        return cause.getClass().getSimpleName() + ": " + cause.getMessage();
    }

    /** Removes the topics and the group of this run. Kafka expires its transactional ids by itself. */
    private static void tearDown(Settings settings) throws Exception {
        if (settings.prefix.isEmpty()) {
            throw new IllegalArgumentException("without `--prefix`, nothing is known to belong to a run");
        }
        try (Admin admin = Admin.create(settings.ofAdmin(Duration.ofSeconds(20)))) {
            var topics = new HashSet<>(admin.listTopics().names().get());
            topics.removeIf(topic -> !topic.startsWith(settings.topicStem()));
            admin.deleteTopics(topics).all().get();
            // The consumers were killed, and stay members until their sessions expire.
            for (int second = 0; !deleteGroup(admin, settings.group()); second++) {
                if (second == 60) {
                    throw new IllegalStateException("the group `" + settings.group() + "` still has members");
                }
                Thread.sleep(1000);
            }
        }
    }

    private static boolean deleteGroup(Admin admin, String group) throws InterruptedException, ExecutionException {
        try {
            admin.deleteConsumerGroups(List.of(group)).all().get();
        } catch (ExecutionException error) {
            if (error.getCause() instanceof GroupNotEmptyException) {
                return false;
            }
            if (!(error.getCause() instanceof GroupIdNotFoundException)) {
                throw error;
            }
        }
        return true;
    }

    /** The arguments. An option is a setting of Kafka's clients, with `_` for `.`, unless it is one of the few here. */
    static final class Settings {
        final List<String> peers = new ArrayList<>();
        /** Empty if the run has started the brokers. */
        String prefix = "";
        Duration timeout = Duration.ofSeconds(10);
        /** Log N is partition N % partitions of topic N / partitions. */
        int partitions = 2;
        /** By default that of the cluster. */
        Optional<Short> replicas = Optional.empty();
        /** The application's work after each send of a transaction, during which that is open. */
        long workMillis = 0;
        final Map<String, String> ofTopics = new HashMap<>();
        final Map<String, Object> ofClients = new HashMap<>();
        private final Map<String, Integer> peerIndexes = new ConcurrentHashMap<>();
        private Admin admin;

        Settings(String[] arguments) {
            for (String argument : arguments) {
                String[] pair = argument.split("=", 2);
                switch (pair[0]) {
                    case "--peers" -> peers.addAll(List.of(pair[1].split(",")));
                    case "--prefix" -> prefix = pair[1].isEmpty() ? "" : "assize-" + pair[1];
                    case "--timeout" -> timeout = Duration.ofMillis(Math.round(Double.parseDouble(pair[1]) * 1000));
                    case "--option" -> addOption(pair[1].split("=", 2));
                    default -> {}
                }
            }
            // Options with secrets come in the environment, since other users can read a command line.
            System.getenv().forEach((variable, option) -> {
                if (variable.startsWith("ASSIZE_OPTION_")) {
                    addOption(option.split("=", 2));
                }
            });
        }

        private void addOption(String[] pair) {
            String name = pair[0].replace('_', '.');
            String value = pair[1];
            if (name.equals("partitions")) {
                partitions = Integer.parseInt(value);
            } else if (name.equals("replicas")) {
                replicas = Optional.of(Short.valueOf(value));
            } else if (name.equals("work.ms")) {
                workMillis = Long.parseLong(value);
            } else if (name.startsWith("topic.")) {
                ofTopics.put(name.substring("topic.".length()), value);
            } else if (List.of("group.id", "transactional.id", "bootstrap.servers").contains(name)) {
                throw refusal(name, "the run sets it");
            } else if (name.equals("group.instance.id")) {
                throw refusal(name, "the run has several consumers, which would fence each other");
            } else if (name.equals("enable.auto.commit") && !value.equalsIgnoreCase("false")) {
                throw refusal(name + "=" + value, "the workload commits offsets itself, so that it can check them");
            } else if (name.equals("auto.offset.reset") && !value.equalsIgnoreCase("earliest")) {
                throw refusal(name + "=" + value, "records that a new consumer skips would count as lost");
            } else if (ProducerConfig.configNames().contains(name) || ConsumerConfig.configNames().contains(name)) {
                ofClients.put(name, value);
            } else {
                throw new IllegalArgumentException("`client.options` has `" + name + "`, which Kafka does not know");
            }
        }

        private static IllegalArgumentException refusal(String setting, String reason) {
            return new IllegalArgumentException("`client.options` cannot have `" + setting + "`: " + reason);
        }

        /** Kafka checks values and their combinations when a client is made. Its error names the setting. */
        void check() {
            // The built-in plans set only this, and should not pay for two more clients.
            if (Set.of("acks").containsAll(ofClients.keySet())) {
                return;
            }
            var session = new Session(this, 0);
            session.thread.shutdownNow();
            session.producer().close(Duration.ZERO);
            session.consumer().close(Duration.ZERO);
        }

        /** A producer refuses a limit that is shorter than one attempt. */
        int deliveryMillis() {
            int attemptMillis = Integer.parseInt(with(Map.of()).get("request.timeout.ms").toString());
            int lingerMillis = Integer.parseInt(ofClients.getOrDefault("linger.ms", 5).toString());
            return Math.max((int) callLimit().toMillis(), attemptMillis + lingerMillis);
        }

        /** An admin client and a consumer need a limit that is at least as long as one attempt. */
        int apiMillis(Duration limit) {
            int attemptMillis = Integer.parseInt(ofClients.getOrDefault("request.timeout.ms", 0).toString());
            return Math.max((int) limit.toMillis(), attemptMillis);
        }

        String topicStem() {
            return prefix + "logs-";
        }

        String group() {
            return prefix + "readers";
        }

        TopicPartition partition(int log) {
            return new TopicPartition(topicStem() + log / partitions, log % partitions);
        }

        int log(TopicPartition partition) {
            int topic = Integer.parseInt(partition.topic().substring(topicStem().length()));
            return topic * partitions + partition.partition();
        }

        /** How long the library may retry one call. A transaction makes several within `timeout`. */
        Duration callLimit() {
            return timeout.multipliedBy(2).dividedBy(5);
        }

        /** The defaults of all clients, then these, then the user's. */
        Map<String, Object> with(Map<String, Object> defaults) {
            var all = new HashMap<String, Object>();
            all.put("bootstrap.servers", String.join(",", peers));
            int attemptMillis = (int) callLimit().toMillis() / 3;
            all.put("request.timeout.ms", attemptMillis);
            // By default a client waits for up to 30 s before it tries another broker.
            all.put("socket.connection.setup.timeout.ms", attemptMillis);
            all.put("socket.connection.setup.timeout.max.ms", attemptMillis);
            all.put("enable.metrics.push", false);
            all.put("metric.reporters", "");
            all.putAll(defaults);
            all.putAll(ofClients);
            return all;
        }

        Map<String, Object> ofAdmin(Duration limit) {
            return with(Map.of("default.api.timeout.ms", apiMillis(limit)));
        }

        synchronized Admin admin() {
            if (admin == null) {
                admin = Admin.create(ofAdmin(callLimit()));
            }
            return admin;
        }

        /** The index among the peers of a partition's leader; -1 if it is none of them. */
        int leaderOf(TopicPartition partition, List<PartitionInfo> known) {
            for (PartitionInfo info : known) {
                Node leader = info.leader();
                if (info.partition() == partition.partition() && leader != null && !leader.isEmpty()) {
                    return peerIndexes.computeIfAbsent(leader.host() + ":" + leader.port(), it -> indexOf(leader));
                }
            }
            return -1;
        }

        private int indexOf(Node broker) {
            var address = new InetSocketAddress(broker.host(), broker.port()).getAddress();
            return address == null ? -1 : peers.indexOf(address.getHostAddress() + ":" + broker.port());
        }
    }

    /** A record is its number, a dot, and bytes that follow from the number. */
    static final class Records {
        static byte[] encode(long number, int size) {
            byte[] head = (number + ".").getBytes(StandardCharsets.US_ASCII);
            byte[] record = new byte[Math.max(size, head.length)];
            new SplittableRandom(number).nextBytes(record);
            System.arraycopy(head, 0, record, 0, head.length);
            return record;
        }

        /** Appends the number as JSON, or a text that nobody has sent if any byte is wrong. */
        static void appendValue(StringBuilder json, byte[] record, int size) {
            long number = 0;
            for (int index = 0; record != null && index < record.length && Character.isDigit(record[index]); index++) {
                number = 10 * number + record[index] - '0';
            }
            if (Arrays.equals(record, encode(number, size))) {
                json.append(number);
            } else {
                json.append("\"damaged\"");
            }
        }
    }

    /** The records of a poll, by their logs. */
    static final class Polled extends HashMap<TopicPartition, List<ConsumerRecord<byte[], byte[]>>> {
        void add(ConsumerRecords<byte[], byte[]> records) {
            for (TopicPartition partition : records.partitions()) {
                computeIfAbsent(partition, it -> new ArrayList<>()).addAll(records.records(partition));
            }
        }
    }

    /** The clients of one process. Each is made when it is first needed. */
    static final class Session {
        /** How long a poll waits for records. */
        private static final Duration POLL_WAIT = Duration.ofMillis(20);
        /** A poll from given offsets ends early once it has so many. */
        private static final int MAX_RECORDS = 20_000;
        private static final long IDLE_POLL_MILLIS = 300;

        final ScheduledExecutorService thread = Executors.newSingleThreadScheduledExecutor();
        private final Settings settings;
        private final int process;
        private KafkaProducer<byte[], byte[]> producer;
        private KafkaProducer<byte[], byte[]> transactional;
        /** It has a position of its own. */
        private KafkaConsumer<byte[], byte[]> consumer;
        /** It reads from given offsets. */
        private KafkaConsumer<byte[], byte[]> reader;
        /** Of the current operation: the bytes of a record, and the broker that it has gone to. */
        private int recordSize;
        private int peer = -1;

        Session(Settings settings, int process) {
            this.settings = settings;
            this.process = process;
            thread.scheduleWithFixedDelay(this::stayInGroup, IDLE_POLL_MILLIS, IDLE_POLL_MILLIS, TimeUnit.MILLISECONDS);
        }

        /** A rebalance waits until every member has polled. So a subscriber also polls between its operations. */
        private void stayInGroup() {
            if (consumer == null || consumer.subscription().isEmpty()) {
                return;
            }
            try {
                consumer.pause(consumer.assignment());
                // The logs that it gets meanwhile are not paused.
                var early = new Polled();
                early.add(consumer.poll(Duration.ofMillis(5)));
                rewind(early);
            } catch (KafkaException error) {
                System.err.println("process " + process + ", between operations: " + error);
            } finally {
                consumer.resume(consumer.paused());
            }
        }

        String peerField() {
            return peer < 0 ? "" : ",\"peer\":" + peer;
        }

        /** The fields `outcome`, and `value` or `error`. */
        String answer(JsonNode request) {
            String function = request.get("f").asText();
            JsonNode value = request.get("value");
            recordSize = request.path("size").asInt();
            peer = -1;
            try {
                return switch (function) {
                    case "setup" -> createTopics(value.size());
                    case "send" -> ok("[" + send(producer(), value) + "]");
                    case "poll" -> ok("[" + poll(value.get(0), new Polled(), false) + "]");
                    case "txn" -> transact(value);
                    case "commit" -> commit(value);
                    case "assign" -> assign(value);
                    case "subscribe" -> subscribe(value);
                    case "crash" -> crash();
                    default -> error("fail", "this client serves only the workload `kafka`");
                };
            } catch (Exception error) {
                System.err.println("process " + process + ", " + function + ": " + error);
                boolean mayHaveHappened = List.of("send", "txn", "commit").contains(function);
                return error(mayHaveHappened ? "info" : "fail", describe(error));
            }
        }

        private static String ok(CharSequence value) {
            return "\"outcome\":\"ok\",\"value\":" + value;
        }

        private String createTopics(int logs) throws Exception {
            for (int first = 0; first < logs; first += settings.partitions) {
                var partitions = Optional.of(Math.min(settings.partitions, logs - first));
                var topic = new NewTopic(settings.partition(first).topic(), partitions, settings.replicas);
                try {
                    settings.admin().createTopics(List.of(topic.configs(settings.ofTopics))).all().get();
                } catch (ExecutionException error) {
                    // An earlier attempt may have made it.
                    if (!(error.getCause() instanceof TopicExistsException)) {
                        throw error;
                    }
                }
                producer().partitionsFor(topic.name());
            }
            return ok("null");
        }

        /** Sends these steps together, and returns them with their offsets. */
        private String send(KafkaProducer<byte[], byte[]> sender, Iterable<JsonNode> steps) throws Exception {
            var futures = new ArrayList<Future<RecordMetadata>>();
            TopicPartition partition = null;
            for (JsonNode step : steps) {
                partition = settings.partition(step.get(1).asInt());
                byte[] record = Records.encode(step.get(2).asLong(), recordSize);
                var future = sender.send(new ProducerRecord<>(partition.topic(), partition.partition(), null, record));
                // Each further record would wait as long for its metadata, or for room in the buffer.
                if (future.isDone()) {
                    future.get();
                }
                futures.add(future);
            }
            // The metadata is at hand now. If the send fails, it counts for this broker.
            peer = settings.leaderOf(partition, sender.partitionsFor(partition.topic()));
            var json = new StringBuilder();
            var results = futures.iterator();
            for (JsonNode step : steps) {
                RecordMetadata stored = results.next().get();
                json.append(json.isEmpty() ? "[\"send\"," : ",[\"send\",").append(step.get(1).asInt()).append(",[");
                json.append(stored.hasOffset() ? stored.offset() : "null");
                json.append(',').append(step.get(2).asLong()).append("]]");
            }
            // The library may have retried with a new leader.
            peer = settings.leaderOf(partition, sender.partitionsFor(partition.topic()));
            return json.toString();
        }

        private String transact(JsonNode steps) {
            var polled = new Polled();
            var results = new ArrayList<String>();
            try {
                transactional().beginTransaction();
                for (JsonNode step : steps) {
                    switch (step.get(0).asText()) {
                        case "send" -> {
                            results.add(send(transactional, List.of(step)));
                            Thread.sleep(settings.workMillis);
                        }
                        case "poll" -> results.add(poll(step, polled, true));
                        default -> {
                            return abort(polled, "precondition-failed");
                        }
                    }
                }
                if (!polled.isEmpty() && !consumer.subscription().isEmpty()) {
                    transactional.sendOffsetsToTransaction(nextOffsets(polled), consumer.groupMetadata());
                }
            } catch (Exception error) {
                System.err.println("process " + process + ", txn: " + error);
                return abort(polled, describe(error));
            }
            try {
                transactional.commitTransaction();
            } catch (RuntimeException error) {
                // It may have committed, so no abort may follow. The next producer fences this one.
                closeTransactional();
                rewind(polled);
                throw error;
            }
            return ok("[" + String.join(",", results) + "]");
        }

        /** No commit was asked for, so the transaction has failed even if its abort does too. */
        private String abort(Polled polled, String reason) {
            try {
                if (transactional != null) {
                    transactional.abortTransaction();
                }
            } catch (RuntimeException error) {
                System.err.println("process " + process + ", abort: " + error);
                closeTransactional();
            }
            rewind(polled);
            return error("fail", reason);
        }

        /** Moves the consumer back before these records. An abort does not. */
        private void rewind(Polled polled) {
            polled.forEach((partition, records) -> {
                if (consumer.assignment().contains(partition)) {
                    consumer.seek(partition, records.get(0).offset());
                }
            });
        }

        private static Map<TopicPartition, OffsetAndMetadata> nextOffsets(Polled polled) {
            var offsets = new HashMap<TopicPartition, OffsetAndMetadata>();
            polled.forEach((partition, records) ->
                    offsets.put(partition, new OffsetAndMetadata(records.get(records.size() - 1).offset() + 1)));
            return offsets;
        }

        /** Returns the step with its records. Those from the consumer's own position are added to `polled`. */
        private String poll(JsonNode step, Polled polled, boolean isInTransaction) throws Exception {
            if (step.size() > 1) {
                return describePoll(readFrom(offsets(step.get(1)), isInTransaction));
            }
            // A probe after the load may come without its `subscribe`.
            if (consumer().subscription().isEmpty() && consumer.assignment().isEmpty()) {
                return describePoll(readFrom(Map.of(settings.partition(0), Long.MAX_VALUE), isInTransaction));
            }
            polled.add(consumer.poll(POLL_WAIT));
            polled.keySet().stream().findFirst().ifPresent(partition -> noteLeader(consumer, partition));
            return describePoll(polled);
        }

        /**
         * Reads from these offsets on. For the final polls, no record must mean that the log has no more. So that
         * answer waits for the transactions that are open, unless this is one of them.
         */
        private Polled readFrom(Map<TopicPartition, Long> starts, boolean isInTransaction) throws Exception {
            var latest = new HashMap<TopicPartition, OffsetSpec>();
            starts.keySet().forEach(partition -> latest.put(partition, OffsetSpec.latest()));
            var isolation = isInTransaction ? IsolationLevel.READ_COMMITTED : IsolationLevel.READ_UNCOMMITTED;
            var ends = settings.admin().listOffsets(latest, new ListOffsetsOptions(isolation)).all().get();
            var unread = new HashSet<>(starts.keySet());
            unread.removeIf(partition -> starts.get(partition) >= ends.get(partition).offset());
            reader().assign(unread);
            unread.forEach(partition -> reader.seek(partition, starts.get(partition)));
            var found = new Polled();
            long deadline = System.nanoTime() + settings.callLimit().toNanos();
            for (int count = 0; !unread.isEmpty() && count < MAX_RECORDS; ) {
                ConsumerRecords<byte[], byte[]> records = reader.poll(POLL_WAIT);
                if (records.isEmpty() && count > 0) {
                    break;
                }
                if (records.isEmpty() && System.nanoTime() > deadline) {
                    throw new org.apache.kafka.common.errors.TimeoutException("the end of " + unread + " is not there");
                }
                count += records.count();
                found.add(records);
                unread.removeIf(partition -> reader.position(partition) >= ends.get(partition).offset());
            }
            noteLeader(reader, starts.keySet().iterator().next());
            return found;
        }

        private void noteLeader(KafkaConsumer<byte[], byte[]> client, TopicPartition partition) {
            try {
                peer = settings.leaderOf(partition, client.partitionsFor(partition.topic(), POLL_WAIT));
            } catch (KafkaException error) {
                // The records count all the same.
            }
        }

        private String describePoll(Polled polled) {
            var json = new StringBuilder("[\"poll\",{");
            String beforeLog = "";
            for (var entry : polled.entrySet()) {
                json.append(beforeLog).append('"').append(settings.log(entry.getKey())).append("\":[");
                beforeLog = ",";
                String beforeRecord = "";
                for (var record : entry.getValue()) {
                    json.append(beforeRecord).append('[').append(record.offset()).append(',');
                    beforeRecord = ",";
                    Records.appendValue(json, record.value(), recordSize);
                    json.append(']');
                }
                json.append(']');
            }
            return json.append("}]").toString();
        }

        private String commit(JsonNode value) {
            var offsets = new HashMap<TopicPartition, OffsetAndMetadata>();
            offsets(value).forEach((partition, next) -> offsets.put(partition, new OffsetAndMetadata(next)));
            // Their new owner may have come further.
            if (!consumer().subscription().isEmpty() && !consumer.assignment().containsAll(offsets.keySet())) {
                return error("fail", "precondition-failed");
            }
            try {
                consumer.commitSync(offsets);
            } catch (CommitFailedException | RebalanceInProgressException error) {
                return error("fail", "precondition-failed");
            }
            return ok("null");
        }

        private String assign(JsonNode logs) {
            var partitions = new HashSet<TopicPartition>();
            logs.forEach(log -> partitions.add(settings.partition(log.asInt())));
            consumer().unsubscribe();
            consumer.assign(partitions);
            var committed = consumer.committed(partitions);
            var json = new StringJoiner(",", "{", "}");
            for (TopicPartition partition : partitions) {
                long next = committed.get(partition) == null ? 0 : committed.get(partition).offset();
                consumer.seek(partition, next);
                json.add("\"" + settings.log(partition) + "\":" + next);
            }
            return ok(json.toString());
        }

        /** The consumer joins its group during its next polls. */
        private String subscribe(JsonNode logs) {
            var topics = new HashSet<String>();
            logs.forEach(log -> topics.add(settings.partition(log.asInt()).topic()));
            if (!consumer().subscription().equals(topics)) {
                consumer.unsubscribe();
                consumer.subscribe(topics);
            }
            return ok("null");
        }

        /** Nothing is flushed or committed. */
        private String crash() {
            closeTransactional();
            if (producer != null) {
                producer.close(Duration.ZERO);
                producer = null;
            }
            var crashed = consumer;
            consumer = null;
            try {
                if (crashed != null) {
                    crashed.close(Duration.ZERO);
                }
            } catch (KafkaException error) {
                // It had no time to leave its group.
            }
            return ok("null");
        }

        private void closeTransactional() {
            if (transactional != null) {
                transactional.close(Duration.ZERO);
                transactional = null;
            }
        }

        /** Reads `{log: offset}`. */
        private Map<TopicPartition, Long> offsets(JsonNode value) {
            var offsets = new HashMap<TopicPartition, Long>();
            for (var log : value.properties()) {
                offsets.put(settings.partition(Integer.parseInt(log.getKey())), log.getValue().asLong());
            }
            return offsets;
        }

        private KafkaProducer<byte[], byte[]> producer() {
            if (producer == null) {
                producer = newProducer(Map.of());
            }
            return producer;
        }

        private KafkaProducer<byte[], byte[]> transactional() {
            if (transactional == null) {
                // An open transaction of a client that has crashed holds all consumers up for so long.
                int limit = (int) settings.timeout.toMillis();
                String id = settings.prefix + "process-" + process;
                transactional = newProducer(Map.of("transactional.id", id, "transaction.timeout.ms", limit));
                transactional.initTransactions();
            }
            return transactional;
        }

        private KafkaProducer<byte[], byte[]> newProducer(Map<String, Object> more) {
            var defaults = new HashMap<>(more);
            defaults.put("max.block.ms", settings.callLimit().toMillis());
            defaults.put("delivery.timeout.ms", settings.deliveryMillis());
            return new KafkaProducer<>(settings.with(defaults), new ByteArraySerializer(), new ByteArraySerializer());
        }

        private KafkaConsumer<byte[], byte[]> consumer() {
            if (consumer == null) {
                var more = new HashMap<String, Object>();
                more.put("group.id", settings.group());
                more.put("max.poll.interval.ms", 10_000);
                // The shortest session that brokers allow by default. With the newer protocol, they choose it.
                if (!"consumer".equalsIgnoreCase(String.valueOf(settings.ofClients.get("group.protocol")))) {
                    more.putAll(Map.of("session.timeout.ms", 6000, "heartbeat.interval.ms", 1000));
                }
                consumer = newConsumer(more);
            }
            return consumer;
        }

        private KafkaConsumer<byte[], byte[]> reader() {
            if (reader == null) {
                // A fetch that waits at the end of one log would hold up that of the next.
                reader = newConsumer(Map.of("fetch.max.wait.ms", (int) POLL_WAIT.toMillis()));
            }
            return reader;
        }

        private KafkaConsumer<byte[], byte[]> newConsumer(Map<String, Object> more) {
            var defaults = new HashMap<>(more);
            defaults.put("isolation.level", "read_committed");
            defaults.put("enable.auto.commit", false);
            defaults.put("auto.offset.reset", "earliest");
            defaults.put("allow.auto.create.topics", false);
            defaults.put("max.poll.records", MAX_RECORDS);
            defaults.put("default.api.timeout.ms", settings.apiMillis(settings.callLimit()));
            var bytes = new ByteArrayDeserializer();
            return new KafkaConsumer<>(settings.with(defaults), bytes, bytes);
        }
    }
}
