import java.io.PrintStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Map;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.consumer.ConsumeResult;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.message.Message;
import org.apache.rocketmq.client.apis.producer.Producer;
import org.apache.rocketmq.client.java.impl.producer.SendReceiptImpl;
import org.apache.rocketmq.client.java.message.MessageViewImpl;

/** The application of Follow.java with the client for gRPC. Its first argument is the endpoint. */
public final class FollowGrpc {
    private FollowGrpc() {
    }

    public static void main(String[] args) throws Exception {
        // The client's threads would keep the process alive.
        Thread.currentThread().setUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            Runtime.getRuntime().halt(1);
        });
        String topic = args[1];
        PrintStream journal = new PrintStream(args[2]);
        ClientServiceProvider provider = ClientServiceProvider.loadService();
        // The first request of a JVM takes seconds on a busy machine, and a client would not start.
        ClientConfiguration configuration = ClientConfiguration.newBuilder().setEndpoints(args[0]).enableSsl(false)
            .setRequestTimeout(java.time.Duration.ofSeconds(15)).build();
        for (int i = 0; i < 2; i++) {
            int member = i;
            provider.newPushConsumerBuilder().setClientConfiguration(configuration).setConsumerGroup(topic)
                .setSubscriptionExpressions(Map.of(topic, FilterExpression.SUB_ALL))
                .setMessageListener(message -> {
                    journal.println("C " + message.getProperties().getOrDefault("sequence", "-1") + " "
                        + ((MessageViewImpl) message).getOffset() + " " + member + " " + System.currentTimeMillis());
                    // Each move then cuts off an acknowledgement.
                    java.util.concurrent.locks.LockSupport.parkNanos(200_000_000);
                    return ConsumeResult.SUCCESS;
                }).build();
        }
        Producer producer = provider.newProducerBuilder().setClientConfiguration(configuration).setTopics(topic).build();
        for (long number = 0; !Files.exists(Path.of(args[2] + ".stop")); number++) {
            Message message = provider.newMessageBuilder().setTopic(topic).setBody("order".getBytes())
                .addProperty("sequence", Long.toString(number)).build();
            long began = System.currentTimeMillis();
            long offset = -1;
            try {
                offset = ((SendReceiptImpl) producer.send(message)).getOffset();
            } catch (Exception failed) {
                System.err.println(began + " " + failed.toString().lines().findFirst().orElse(""));
            }
            journal.println("S " + number + " " + offset + " " + began + " " + System.currentTimeMillis());
            Thread.sleep(100);
        }
        journal.println("E 0 0 0 0");
        Thread.sleep(Long.MAX_VALUE);
    }
}
