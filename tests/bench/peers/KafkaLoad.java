import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * KafkaLoad ADDRESS SOURCE TARGET PARTITIONS MESSAGES BYTES: creates both topics, fills the source and watches the
 * target. Prints "filled", then "first" and "last" when those copies have arrived.
 */
final class KafkaLoad {
    private static final long TIMEOUT_MILLISECONDS = 600_000;

    public static void main(String[] arguments) throws Exception {
        Map<String, Object> settings = Map.of("bootstrap.servers", arguments[0]);
        String source = arguments[1];
        String target = arguments[2];
        int partitions = Integer.parseInt(arguments[3]);
        int messages = Integer.parseInt(arguments[4]);
        byte[] body = new byte[Integer.parseInt(arguments[5])];
        Arrays.fill(body, (byte) 'x');
        try (Admin admin = Admin.create(settings)) {
            short replicas = 1;
            admin.createTopics(List.of(new NewTopic(source, partitions, replicas), new NewTopic(target, partitions, replicas)))
                    .all()
                    .get();
            try (var producer = new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer())) {
                for (int number = 0; number < messages; number++) {
                    producer.send(new ProducerRecord<>(source, number % partitions, ("" + number).getBytes(), body));
                }
            }
            waitFor(admin, source, partitions, messages, "filled");
            waitFor(admin, target, partitions, 1, "first");
            waitFor(admin, target, partitions, messages, "last");
        }
    }

    private static void waitFor(Admin admin, String topic, int partitions, long messages, String word) throws Exception {
        Map<TopicPartition, OffsetSpec> ends = new HashMap<>();
        for (int partition = 0; partition < partitions; partition++) {
            ends.put(new TopicPartition(topic, partition), OffsetSpec.latest());
        }
        long deadline = System.currentTimeMillis() + TIMEOUT_MILLISECONDS;
        while (admin.listOffsets(ends).all().get().values().stream().mapToLong(end -> end.offset()).sum() < messages) {
            if (System.currentTimeMillis() > deadline) {
                throw new IllegalStateException(topic + " does not get " + messages + " messages");
            }
            Thread.sleep(20);
        }
        System.out.println(word);
    }
}
