import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.Comparator;
import java.util.List;
import java.util.ArrayList;
import org.apache.rocketmq.client.consumer.DefaultMQPullConsumer;
import org.apache.rocketmq.client.consumer.MessageSelector;
import org.apache.rocketmq.client.consumer.PullResult;
import org.apache.rocketmq.client.consumer.PullStatus;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.common.message.MessageQueue;

/**
 * Subscribes to a topic with each SQL92 expression of standard input, one a line. Prints for each the values of one
 * property of the messages that the broker returned, by queue and offset.
 *
 * <p>Options: --name-server, --topic, --property.
 */
public final class Select {
    private Select() {
    }

    public static void main(String[] args) throws Exception {
        Arguments arguments = new Arguments(args);
        String topic = arguments.text("topic");
        String property = arguments.text("property");
        DefaultMQPullConsumer consumer = arguments.puller("select");
        List<MessageQueue> queues = new ArrayList<>(Dump.retry(() -> consumer.fetchSubscribeMessageQueues(topic)));
        queues.sort(Comparator.comparing(MessageQueue::getBrokerName).thenComparing(MessageQueue::getQueueId));
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = in.readLine(); line != null; line = in.readLine()) {
            MessageSelector selector = MessageSelector.bySql(line);
            List<String> found = new ArrayList<>();
            for (MessageQueue queue : queues) {
                long maximum = consumer.maxOffset(queue);
                for (long next = consumer.minOffset(queue); next < maximum; ) {
                    long from = next;
                    PullResult result = Dump.retry(() -> consumer.pull(queue, selector, from, 32, 10_000));
                    if (result.getPullStatus() == PullStatus.FOUND) {
                        for (MessageExt message : result.getMsgFoundList()) {
                            found.add(message.getProperty(property));
                        }
                    }
                    if (result.getNextBeginOffset() <= next) {
                        throw new IllegalStateException(queue + " does not go on at " + next + ": " + result);
                    }
                    next = result.getNextBeginOffset();
                }
            }
            System.out.println(new Json().put("found", String.join(",", found)));
        }
        consumer.shutdown();
        Resident.exit(0);
    }
}
