import java.io.BufferedReader;
import java.io.BufferedWriter;
import java.io.InputStreamReader;
import java.io.OutputStreamWriter;
import java.io.Writer;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Future;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.NewPartitions;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.ScramCredentialInfo;
import org.apache.kafka.clients.admin.ScramMechanism;
import org.apache.kafka.clients.admin.UserScramCredentialUpsertion;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.header.Header;
import org.apache.kafka.common.quota.ClientQuotaAlteration;
import org.apache.kafka.common.quota.ClientQuotaEntity;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** KafkaTool ADDRESS ACTION ARGUMENT...: works on topics with Apache's own client. */
final class KafkaTool {
    private static final int PARTITIONS = 3;

    public static void main(String[] arguments) throws Exception {
        Map<String, Object> settings = new HashMap<>(Map.of("bootstrap.servers", arguments[0]));
        List<String> topics = List.of(arguments).subList(2, arguments.length);
        switch (arguments[1]) {
            case "create" -> create(settings, topics);
            case "place" -> place(settings, topics.get(0), Integer.parseInt(topics.get(1)), topics.subList(2, topics.size()));
            case "send" -> send(settings, topics.get(0), topics.get(1), Integer.parseInt(topics.get(2)), topics.get(3));
            case "commit" -> commit(settings, topics.get(0), topics.get(1), Long.parseLong(topics.get(2)));
            case "produce" -> produce(settings, topics.get(0), topics.get(1));
            case "read", "dump" -> read(settings, topics.get(0), arguments[1].equals("dump"));
            case "unusual" -> unusual(settings, topics.get(0), Integer.parseInt(topics.get(1)));
            case "flood" -> flood(settings, topics.get(0), Integer.parseInt(topics.get(1)), topics.get(2));
            default -> administer(settings, arguments[1], topics.get(0));
        }
    }

    private static void create(Map<String, Object> settings, List<String> topics) throws Exception {
        try (Admin admin = Admin.create(settings)) {
            admin.createTopics(topics.stream().map(name -> new NewTopic(name, PARTITIONS, (short) 1)).toList()).all().get();
        }
    }

    /** Creates a topic whose partitions have replicas on these brokers, which lead them in turn. */
    private static void place(Map<String, Object> settings, String topic, int partitions, List<String> brokers) throws Exception {
        Map<Integer, List<Integer>> replicas = new HashMap<>();
        for (int partition = 0; partition < partitions; partition++) {
            List<Integer> ids = new ArrayList<>(brokers.stream().map(Integer::valueOf).toList());
            Collections.rotate(ids, -partition);
            replicas.put(partition, ids);
        }
        try (Admin admin = Admin.create(settings)) {
            while (admin.describeCluster().nodes().get().size() < replicas.get(0).stream().max(Integer::compare).get()) {
                Thread.sleep(200);
            }
            var unclean = Map.of("unclean.leader.election.enable", "true");
            admin.createTopics(List.of(new NewTopic(topic, replicas).configs(unclean))).all().get();
        }
    }

    /** Sends the values `PREFIX NUMBER` to the partitions in turn, with gzip. A manner is `fast`, `slow` or `large`. */
    private static void send(Map<String, Object> settings, String topic, String prefix, int count, String manner) throws Exception {
        settings.put("compression.type", "gzip");
        String padding = manner.equals("large") ? " ".repeat(100_000) : "";
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            int partitions = producer.partitionsFor(topic).size();
            List<Future<?>> sends = new ArrayList<>();
            for (int number = 0; number < count; number++) {
                sends.add(producer.send(new ProducerRecord<>(topic, number % partitions, null, prefix + " " + number + padding)));
                Thread.sleep(manner.equals("slow") ? 10 : 0);
            }
            for (Future<?> send : sends) {
                send.get();
            }
        }
    }

    /** Commits an offset of a group in the first partition. */
    private static void commit(Map<String, Object> settings, String topic, String group, long offset) throws Exception {
        try (Admin admin = Admin.create(settings)) {
            admin.alterConsumerGroupOffsets(group, Map.of(new TopicPartition(topic, 0), new OffsetAndMetadata(offset))).all().get();
        }
    }

    /** Sends the lines of the input in one transaction. Each is a key, a tab and a value. */
    private static void produce(Map<String, Object> settings, String topic, String compression) throws Exception {
        settings.put("compression.type", compression);
        settings.put("transactional.id", "test");
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            producer.initTransactions();
            producer.beginTransaction();
            for (String line = input.readLine(); line != null; line = input.readLine()) {
                String[] parts = line.split("\t", 2);
                producer.send(new ProducerRecord<>(topic, parts[0], parts[1])).get();
            }
            producer.commitTransaction();
        }
    }

    private static void administer(Map<String, Object> settings, String action, String value) throws Exception {
        try (Admin admin = Admin.create(settings)) {
            switch (action) {
                case "grow" -> admin.createPartitions(Map.of(value, NewPartitions.increaseTo(PARTITIONS + 1))).all().get();
                case "delete" -> admin.deleteTopics(List.of(value)).all().get();
                case "limit" -> configure(admin, value, new ConfigEntry("max.message.bytes", "65536"));
                case "compact" -> configure(admin, value, new ConfigEntry("cleanup.policy", "compact"));
                case "quota" -> {
                    var client = new ClientQuotaEntity(Map.of(ClientQuotaEntity.CLIENT_ID, "causeway"));
                    var rate = new ClientQuotaAlteration.Op("producer_byte_rate", Double.valueOf(value));
                    admin.alterClientQuotas(List.of(new ClientQuotaAlteration(client, List.of(rate)))).all().get();
                }
                case "password" -> {
                    var kind = new ScramCredentialInfo(ScramMechanism.SCRAM_SHA_512, 4096);
                    admin.alterUserScramCredentials(List.of(new UserScramCredentialUpsertion("causeway", kind, value))).all().get();
                }
                default -> throw new IllegalArgumentException(action);
            }
        }
    }

    private static void configure(Admin admin, String topic, ConfigEntry entry) throws Exception {
        var change = List.of(new AlterConfigOp(entry, AlterConfigOp.OpType.SET));
        admin.incrementalAlterConfigs(Map.of(new ConfigResource(ConfigResource.Type.TOPIC, topic), change)).all().get();
    }

    /** For each compression, aborts six records of an hour ago and commits them. Their parts are null, empty or binary. */
    private static void unusual(Map<String, Object> settings, String topic, int partition) {
        byte[][] parts = {
            null, {}, {0, 0, 0, 0, 0, 0, 4, (byte) 0xd2}, " {\"a\": 1.10}\n".getBytes(), "null".getBytes(), "\"a\"".getBytes(),
        };
        settings.put("transactional.id", "unusual");
        for (String compression : List.of("none", "gzip", "snappy", "lz4", "zstd")) {
            settings.put("compression.type", compression);
            try (var producer = new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer())) {
                producer.initTransactions();
                for (Runnable end : List.<Runnable>of(producer::abortTransaction, producer::commitTransaction)) {
                    producer.beginTransaction();
                    for (int index = 0; index < parts.length; index++) {
                        long time = System.currentTimeMillis() - 3_600_000 - index * 1_000;
                        var record = new ProducerRecord<>(topic, partition, time, parts[(index + 1) % parts.length], parts[index]);
                        for (int header = 0; header < index; header++) {
                            record.headers().add(header == 3 ? "a\0b" : "repeated", parts[header]);
                        }
                        producer.send(record);
                    }
                    producer.flush();
                    end.run();
                }
            }
        }
    }

    /** Sends a value so many times in batches, and prints the seconds of the last of three passes. */
    private static void flood(Map<String, Object> settings, String topic, int count, String value) {
        settings.put("batch.size", 500_000);
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            long began = 0;
            for (int pass = 0; pass < 3; pass++) {
                began = System.nanoTime();
                for (int number = 0; number < count; number++) {
                    producer.send(new ProducerRecord<>(topic, Integer.toString(number % 64), value));
                }
                producer.flush();
            }
            System.out.println((System.nanoTime() - began) / 1e9);
        }
    }

    private static String text(byte[] bytes) {
        return bytes == null ? null : new String(bytes, StandardCharsets.UTF_8);
    }

    /** Prints the committed records: as JSON, or with every byte. */
    private static void read(Map<String, Object> settings, String topic, boolean isExact) throws Exception {
        settings.put("isolation.level", "read_committed");
        settings.put("max.poll.records", 10_000);
        try (var consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer());
                Writer out = new BufferedWriter(new OutputStreamWriter(System.out, StandardCharsets.UTF_8))) {
            List<TopicPartition> partitions =
                    consumer.partitionsFor(topic).stream().map(each -> new TopicPartition(topic, each.partition())).toList();
            consumer.assign(partitions);
            consumer.seekToBeginning(partitions);
            Map<TopicPartition, Long> ends = consumer.endOffsets(partitions);
            while (partitions.stream().anyMatch(each -> consumer.position(each) < ends.get(each))) {
                for (ConsumerRecord<byte[], byte[]> record : consumer.poll(Duration.ofMillis(200))) {
                    if (isExact) {
                        String parts = Arrays.deepToString(new byte[][] {record.key(), record.value()});
                        out.write(record.partition() + " " + record.timestamp() + parts + record.headers() + "\n");
                        continue;
                    }
                    Header id = record.headers().lastHeader("causeway-event-id");
                    Json line = new Json().put("partition", record.partition()).put("key", text(record.key()));
                    line.put("value", text(record.value()));
                    line.put("id", id == null ? null : text(id.value()));
                    out.write(line + "\n");
                }
            }
        }
    }
}
