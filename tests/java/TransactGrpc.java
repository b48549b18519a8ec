import java.io.PrintStream;
import java.time.Duration;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.producer.Producer;
import org.apache.rocketmq.client.apis.producer.TransactionResolution;

/**
 * A producer for gRPC that commits its transactions only when a broker asks.
 *
 * <p>Arguments: endpoint, topic, and a journal with the lines "sent NUMBER" and "committed NUMBER".
 */
public final class TransactGrpc {
    private TransactGrpc() {
    }

    public static void main(String[] args) throws Exception {
        PrintStream journal = new PrintStream(args[2]);
        ClientServiceProvider provider = ClientServiceProvider.loadService();
        // The first request of a JVM takes seconds on a busy machine, and a client would not start.
        ClientConfiguration configuration = ClientConfiguration.newBuilder().setEndpoints(args[0]).enableSsl(false)
            .setRequestTimeout(Duration.ofSeconds(15)).build();
        Producer producer = provider.newProducerBuilder().setClientConfiguration(configuration).setTopics(args[1])
            .setTransactionChecker(message -> {
                journal.println("committed " + message.getProperties().get("number"));
                return TransactionResolution.COMMIT;
            }).build();
        for (long number = 0; ; number++, Thread.sleep(500)) {
            try {
                producer.send(provider.newMessageBuilder().setTopic(args[1]).setBody("order".getBytes())
                    .addProperty("number", Long.toString(number)).build(), producer.beginTransaction());
                journal.println("sent " + number);
            } catch (Exception failed) {
                System.err.println(number + " " + failed.toString().lines().findFirst().orElse(""));
            }
        }
    }
}
