package services;

import java.util.Map;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.StaticSessionCredentialsProvider;
import org.apache.rocketmq.client.apis.consumer.ConsumeResult;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.producer.Producer;

/** A service with Apache's gRPC client for Java: a producer and a push consumer. */
public final class GrpcService {
    private GrpcService() {
    }

    public static void main(String[] args) throws Exception {
        Service.open(args);
        String topic = Service.topic;
        ClientServiceProvider provider = ClientServiceProvider.loadService();
        ClientConfiguration configuration = ClientConfiguration.newBuilder().setEndpoints(Service.address).enableSsl(false)
            .setCredentialProvider(new StaticSessionCredentialsProvider(Service.KEY, Service.SECRET)).build();
        provider.newPushConsumerBuilder().setClientConfiguration(configuration).setConsumerGroup(topic)
            .setSubscriptionExpressions(Map.of(topic, FilterExpression.SUB_ALL)).setMessageListener(message -> {
                byte[] body = new byte[message.getBody().remaining()];
                message.getBody().get(body);
                Service.write("C", topic, Service.number(body));
                return ConsumeResult.SUCCESS;
            }).build();
        Producer producer = provider.newProducerBuilder().setClientConfiguration(configuration).setTopics(topic).build();
        Service.produce(topic,
            number -> producer.send(provider.newMessageBuilder().setTopic(topic).setBody(Service.body(number)).build()));
    }
}
