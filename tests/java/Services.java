import java.nio.file.Files;
import java.nio.file.Path;
import java.util.concurrent.Callable;
import java.util.function.Predicate;
import org.apache.rocketmq.client.ClientConfig;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.utils.MessageUtil;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;

/**
 * Services that use topics of the brokers: a group that gives up every order, a listener for its dead letters, and
 * requests with replies. All ask for routes every second.
 *
 * <p>Options: --name-server, --journal. Once the file JOURNAL.stop exists, sending ends, and a new group answers all
 * requests again. Each line of the journal has a word and the number of a message.
 */
public final class Services {
    private static Arguments arguments;
    private static Journal journal;

    private Services() {
    }

    public static void main(String[] args) throws Exception {
        arguments = new Arguments(args);
        journal = new Journal(arguments.text("journal"));
        DefaultMQProducer shop = producer("shop");
        DefaultMQProducer service = producer("service");
        consume("billing", "orders", order -> false);
        consume("letters", "%DLQ%billing", letter -> attempt("dead", letter, () -> letter));
        consume("service", "requests", request -> attempt("replied", request, () -> reply(service, request)));
        for (int number = 0; !Files.exists(Path.of(arguments.text("journal") + ".stop")); number++) {
            Message order = numbered("orders", number);
            Message request = numbered("requests", number);
            attempt("ordered", order, () -> shop.send(order));
            attempt("answered", request, () -> shop.request(request, 2_000));
            Thread.sleep(200);
        }
        consume("late", "requests", request -> attempt("replayed", request, () -> reply(service, request)));
        journal.write("stopped", 0);
    }

    private static Object reply(DefaultMQProducer producer, MessageExt request) throws Exception {
        return producer.send(MessageUtil.createReplyMessage(request, "done".getBytes()));
    }

    private static Message numbered(String topic, int number) {
        return new Message(topic, Integer.toString(number).getBytes());
    }

    private static boolean attempt(String word, Message message, Callable<Object> work) {
        int number = Integer.parseInt(new String(message.getBody()));
        try {
            work.call();
            journal.write(word, number);
        } catch (Exception failed) {
            System.err.println("not " + word + " " + number + ": " + failed.toString().lines().findFirst().orElse(""));
        }
        return true;
    }

    private static DefaultMQProducer producer(String group) throws Exception {
        DefaultMQProducer producer = configure(new DefaultMQProducer(group), group + "-producer");
        producer.start();
        return producer;
    }

    private static void consume(String group, String topic, Predicate<MessageExt> handler) throws Exception {
        DefaultMQPushConsumer consumer = configure(new DefaultMQPushConsumer(group), group);
        consumer.setMaxReconsumeTimes(0);
        if (!group.equals("letters")) {
            consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        }
        consumer.subscribe(topic, "*");
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) ->
            handler.test(messages.get(0)) ? ConsumeConcurrentlyStatus.CONSUME_SUCCESS
                : ConsumeConcurrentlyStatus.RECONSUME_LATER);
        consumer.start();
    }

    private static <C extends ClientConfig> C configure(C client, String instance) {
        // The first request of a JVM takes seconds on a busy machine, and a consumer would not start.
        client.setMqClientApiTimeout(30_000);
        client.setPollNameServerInterval(1_000);
        return Arguments.configure(client, arguments.text("name-server"), instance);
    }
}
