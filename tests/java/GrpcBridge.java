import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.consumer.SimpleConsumer;
import org.apache.rocketmq.client.apis.message.MessageBuilder;
import org.apache.rocketmq.client.apis.message.MessageView;
import org.apache.rocketmq.client.apis.producer.Producer;

/**
 * Copies a topic through the gRPC port of a proxy, for comparison in the benchmark, until it is killed. Like a
 * partition of Causeway, each worker has a consumer and a producer, and sends all received messages at once.
 *
 * <p>Arguments: endpoint, source topic, target topic, group, number of workers.
 */
public final class GrpcBridge {
    private static final ClientServiceProvider PROVIDER = ClientServiceProvider.loadService();

    private GrpcBridge() {
    }

    public static void main(String[] args) {
        ClientConfiguration configuration = ClientConfiguration.newBuilder().setEndpoints(args[0]).enableSsl(false)
            .setRequestTimeout(Duration.ofSeconds(15)).build();
        for (int worker = 0; worker < Integer.parseInt(args[4]); worker++) {
            new Thread(() -> {
                try {
                    copy(configuration, args[1], args[2], args[3]);
                } catch (Exception failed) {
                    failed.printStackTrace();
                    Runtime.getRuntime().halt(1);
                }
            }).start();
        }
    }

    private static void copy(ClientConfiguration configuration, String source, String target, String group)
        throws Exception {
        Producer producer = PROVIDER.newProducerBuilder().setClientConfiguration(configuration).setTopics(target).build();
        SimpleConsumer consumer = PROVIDER.newSimpleConsumerBuilder().setClientConfiguration(configuration)
            .setConsumerGroup(group).setSubscriptionExpressions(Map.of(source, FilterExpression.SUB_ALL))
            .setAwaitDuration(Duration.ofSeconds(5)).build();
        Duration invisible = Duration.ofMinutes(5);
        CompletableFuture<List<MessageView>> next = consumer.receiveAsync(32, invisible);
        while (true) {
            List<MessageView> received = next.join();
            next = consumer.receiveAsync(32, invisible);
            List<CompletableFuture<?>> sends = new ArrayList<>();
            for (MessageView message : received) {
                ByteBuffer buffer = message.getBody();
                byte[] body = new byte[buffer.remaining()];
                buffer.get(body);
                MessageBuilder copy = PROVIDER.newMessageBuilder().setTopic(target).setBody(body)
                    .setKeys(message.getKeys().toArray(new String[0]));
                message.getTag().ifPresent(copy::setTag);
                message.getProperties().forEach(copy::addProperty);
                sends.add(producer.sendAsync(copy.build()));
            }
            sends.forEach(CompletableFuture::join);
            received.forEach(consumer::ackAsync);
        }
    }
}
