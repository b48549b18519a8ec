import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Base64;
import java.util.Comparator;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Predicate;
import java.util.regex.Pattern;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.common.compression.CompressionType;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageAccessor;
import org.apache.rocketmq.common.message.MessageQueue;

/**
 * Sends the messages of standard input, one a line, in their order. A line has parts between tabs: the index of the
 * queue, the tag, the keys, the compression (NONE, LZ4, ZSTD, ZLIB), the body in base64, and for each property its
 * name and its value. An empty part is left out. Ends when all messages without a delay can be read.
 *
 * <p>Options: --name-server, --topic.
 */
public final class Send {
    /** Properties of messages that wait in a queue of the broker's own. */
    private static final Predicate<String> HELD_BACK = Pattern.compile("^(DELAY|TIMER_|TRAN_MSG)").asPredicate();

    private Send() {
    }

    public static void main(String[] args) throws Exception {
        Arguments arguments = new Arguments(args);
        String topic = arguments.text("topic");
        DefaultMQProducer producer = arguments.producer("causeway-send", "send");
        List<MessageQueue> queues = new ArrayList<>(Dump.retry(() -> producer.fetchPublishMessageQueues(topic)));
        queues.sort(Comparator.comparing(MessageQueue::getBrokerName).thenComparing(MessageQueue::getQueueId));
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        Map<MessageQueue, Long> lastOffsets = new HashMap<>();
        long sent = 0;
        for (String line = in.readLine(); line != null; line = in.readLine()) {
            String[] parts = line.split("\t", -1);
            Message message = new Message(topic, Base64.getDecoder().decode(parts[4]));
            if (!parts[1].isEmpty()) {
                message.setTags(parts[1]);
            }
            if (!parts[2].isEmpty()) {
                message.setKeys(parts[2]);
            }
            for (int i = 5; i + 1 < parts.length; i += 2) {
                MessageAccessor.putProperty(message, parts[i], parts[i + 1]);
            }
            boolean plain = parts[3].equals("NONE");
            producer.setCompressMsgBodyOverHowmuch(plain ? Integer.MAX_VALUE : 1);
            if (!plain) {
                producer.setCompressType(CompressionType.of(parts[3]));
            }
            SendResult result = producer.send(message, queues.get(Integer.parseInt(parts[0])));
            if (result.getSendStatus() != SendStatus.SEND_OK) {
                throw new IllegalStateException("a message was answered with " + result.getSendStatus());
            }
            if (message.getProperties().keySet().stream().noneMatch(HELD_BACK)) {
                lastOffsets.put(result.getMessageQueue(), result.getQueueOffset());
            }
            sent++;
        }
        for (Map.Entry<MessageQueue, Long> last : lastOffsets.entrySet()) {
            waitVisible(producer, last.getKey(), last.getValue());
        }
        System.out.println(new Json().put("sent", sent));
        producer.shutdown();
        Resident.exit(0);
    }

    /** A broker acknowledges a message some milliseconds before it appears in its queue. */
    private static void waitVisible(DefaultMQProducer producer, MessageQueue queue, long offset) throws Exception {
        for (int attempt = 0; Dump.retry(() -> producer.maxOffset(queue)) <= offset; attempt++) {
            if (attempt == 1_000) {
                throw new IllegalStateException(queue + " does not reach offset " + offset);
            }
            Thread.sleep(10);
        }
    }
}
