import java.io.PrintStream;
import java.nio.file.Files;
import java.nio.file.Path;
import org.apache.rocketmq.client.ClientConfig;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;

/**
 * An application that knows only the list of name servers: one producer, and a group of two consumers. It works with
 * the clients of 4.9 and 5.x.
 *
 * <p>Arguments: HOST:PORT of the list, topic and group, journal, milliseconds between route requests and between
 * heartbeats. The journal is described in src/soak/follow/journal.rs. Sending ends when the file JOURNAL.stop exists.
 */
public final class Follow {
    private Follow() {
    }

    public static void main(String[] args) throws Exception {
        // The client's threads would keep the process alive.
        Thread.currentThread().setUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            Runtime.getRuntime().halt(1);
        });
        System.setProperty("rocketmq.namesrv.domain", args[0]);
        String topic = args[1];
        PrintStream journal = new PrintStream(args[2]);
        int interval = Integer.parseInt(args[3]);
        for (int i = 0; i < 2; i++) {
            int member = i;
            DefaultMQPushConsumer consumer = configure(new DefaultMQPushConsumer(topic), "consumer" + i, interval);
            // Otherwise a new group skips what is sent before its first rebalancing.
            consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
            consumer.subscribe(topic, "*");
            consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
                for (MessageExt message : messages) {
                    String number = message.getUserProperty("sequence");
                    journal.println("C " + (number == null ? "-1" : number) + " " + message.getQueueOffset() + " "
                        + member + " " + System.currentTimeMillis());
                }
                return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
            });
            consumer.start();
        }
        DefaultMQProducer producer = configure(new DefaultMQProducer(topic + "-producer"), "producer", interval);
        producer.start();
        for (long number = 0; !Files.exists(Path.of(args[2] + ".stop")); number++) {
            Message message = new Message(topic, "order".getBytes());
            message.putUserProperty("sequence", Long.toString(number));
            long began = System.currentTimeMillis();
            long offset = -1;
            try {
                offset = producer.send(message).getQueueOffset();
            } catch (Exception failed) {
                System.err.println(began + " " + failed.toString().lines().findFirst().orElse(""));
            }
            journal.println("S " + number + " " + offset + " " + began + " " + System.currentTimeMillis());
            Thread.sleep(100);
        }
        journal.println("E 0 0 0 0");
        Thread.sleep(Long.MAX_VALUE);
    }

    private static <C extends ClientConfig> C configure(C client, String instance, int interval) {
        client.setInstanceName(instance);
        // The first request of a JVM takes seconds on a busy machine, and a consumer would not start.
        client.setMqClientApiTimeout(30_000);
        client.setPollNameServerInterval(interval);
        client.setHeartbeatBrokerInterval(interval);
        return client;
    }
}
