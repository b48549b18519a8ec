import java.io.PrintStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.rocketmq.client.ClientConfig;
import org.apache.rocketmq.client.consumer.DefaultLitePullConsumer;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.exception.MQClientException;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.common.message.MessageQueue;
import org.apache.rocketmq.remoting.exception.RemotingException;

/**
 * Producers and consumers that a test starts and stops by appending lines to the file JOURNAL.commands:
 *
 * <pre>
 * produce|consume|assign NAME TOPIC NAME_SERVER MILLISECONDS_BETWEEN_ROUTE_REQUESTS [TOPIC/BROKER/QUEUE=OFFSET ...]
 * stop NAME
 * </pre>
 *
 * <p>A stopped push consumer hangs. One that assigns keeps its offsets, as Flink's connector does. The option --journal
 * names a file with the lines "NAME NUMBER" for each message, "NAME.offset TOPIC/BROKER/QUEUE=OFFSET", "NAME.ended 0" and
 * "failed WHY".
 */
public final class Applications {
    private static final Set<String> STOPPED = ConcurrentHashMap.newKeySet();
    private static PrintStream journal;

    private Applications() {
    }

    public static void main(String[] args) throws Exception {
        String file = new Arguments(args).text("journal");
        journal = new PrintStream(file);
        for (int done = 0; ; Thread.sleep(100)) {
            String[] lines = Files.readString(Path.of(file + ".commands")).split("\n", -1);
            for (; done < lines.length - 1; done++) {
                String[] words = lines[done].split(" ");
                if (words[0].equals("stop")) {
                    STOPPED.add(words[1]);
                } else {
                    STOPPED.remove(words[1]);
                    new Thread(() -> run(words)).start();
                }
            }
        }
    }

    private static void run(String[] words) {
        try {
            switch (words[0]) {
                case "produce" -> produce(words[1], words[2], configure(new DefaultMQProducer(words[1]), words));
                case "consume" -> consume(words[1], words[2], configure(new DefaultMQPushConsumer(words[1]), words));
                default -> assign(words, configure(new DefaultLitePullConsumer(words[1]), words));
            }
        } catch (Exception failed) {
            failed.printStackTrace();
            journal.println("failed " + words[1] + ": " + failed + ", because of " + failed.getCause());
        }
    }

    private static void produce(String name, String topic, DefaultMQProducer producer) throws Exception {
        producer.start();
        for (int number = 0; !STOPPED.contains(name); number++, Thread.sleep(200)) {
            try {
                producer.send(new Message(topic, (name + number).getBytes()));
                journal.println(name + " " + name + number);
            } catch (Exception failed) {
                System.err.println(name + number + ": " + failed.toString().lines().findFirst().orElse(""));
            }
        }
        producer.shutdown();
        journal.println(name + ".ended 0");
    }

    private static void consume(String name, String topic, DefaultMQPushConsumer consumer) throws Exception {
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        consumer.subscribe(topic, "*");
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
            while (STOPPED.contains(name)) {
                java.util.concurrent.locks.LockSupport.parkNanos(1_000_000_000);
            }
            messages.forEach(message -> journal.println(name + " " + new String(message.getBody())));
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        consumer.start();
    }

    private static void assign(String[] words, DefaultLitePullConsumer consumer) throws Exception {
        String name = words[1];
        Map<String, Long> offsets = new HashMap<>();
        for (String given : Arrays.copyOfRange(words, 5, words.length)) {
            offsets.put(given.split("=")[0], Long.parseLong(given.split("=")[1]));
        }
        consumer.setAutoCommit(false);
        consumer.start();
        Set<MessageQueue> assigned = ConcurrentHashMap.newKeySet();
        while (!STOPPED.contains(name)) {
            List<MessageQueue> found =
                discover(consumer, words[2]).stream().filter(queue -> !assigned.contains(queue)).toList();
            if (assigned.addAll(found)) {
                consumer.assign(assigned);
                consumer.pause(found);
                for (MessageQueue queue : found) {
                    offsets.putIfAbsent(place(words[2], queue.getBrokerName(), queue.getQueueId()), 0L);
                    seek(consumer, queue, offsets.get(place(words[2], queue.getBrokerName(), queue.getQueueId())));
                }
                consumer.resume(found);
            }
            for (MessageExt message : consumer.poll(500)) {
                String place = place(words[2], message.getBrokerName(), message.getQueueId());
                // A pull may have begun before the seek.
                if (message.getQueueOffset() == offsets.get(place)) {
                    offsets.put(place, message.getQueueOffset() + 1);
                    journal.println(name + " " + new String(message.getBody()));
                }
            }
        }
        offsets.forEach((place, offset) -> journal.println(name + ".offset " + place + "=" + offset));
        consumer.shutdown();
        journal.println(name + ".ended 0");
    }

    /** Within a switchover, a node refuses a route when the client is to keep the one that it has. */
    private static Collection<MessageQueue> discover(DefaultLitePullConsumer consumer, String topic) {
        try {
            return consumer.fetchMessageQueues(topic);
        } catch (MQClientException refused) {
            System.err.println("no discovery: " + refused.getCause());
            return List.of();
        }
    }

    /** A seek interrupts the pull of its queue. That can close the connection over which the next seek asks. */
    private static void seek(DefaultLitePullConsumer consumer, MessageQueue queue, long offset) throws Exception {
        for (int attempt = 1; ; attempt++, Thread.sleep(200)) {
            try {
                consumer.seek(queue, offset);
                return;
            } catch (MQClientException failed) {
                if (attempt == 10 || !(failed.getCause() instanceof RemotingException)) {
                    throw failed;
                }
            }
        }
    }

    private static String place(String topic, String broker, int queue) {
        return topic + "/" + broker + "/" + queue;
    }

    private static <C extends ClientConfig> C configure(C client, String[] words) {
        // The first request of a JVM takes seconds on a busy machine, and a consumer would not start.
        client.setMqClientApiTimeout(30_000);
        client.setPollNameServerInterval(Integer.parseInt(words[4]));
        client.setHeartbeatBrokerInterval(2_000);
        return Arguments.configure(client, words[3], words[1] + System.nanoTime());
    }
}
