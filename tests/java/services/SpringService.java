package services;

import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.spring.annotation.ConsumeMode;
import org.apache.rocketmq.spring.annotation.RocketMQMessageListener;
import org.apache.rocketmq.spring.annotation.RocketMQTransactionListener;
import org.apache.rocketmq.spring.core.RocketMQListener;
import org.apache.rocketmq.spring.core.RocketMQLocalTransactionListener;
import org.apache.rocketmq.spring.core.RocketMQLocalTransactionState;
import org.apache.rocketmq.spring.core.RocketMQReplyListener;
import org.apache.rocketmq.spring.core.RocketMQTemplate;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.messaging.Message;
import org.springframework.messaging.support.MessageBuilder;
import org.springframework.stereotype.Component;

/** A service with rocketmq-spring-boot-starter, with a topic for each kind of listener, and with traces. */
@SpringBootApplication
public class SpringService {
    public static void main(String[] args) throws Exception {
        Service.open(args);
        RocketMQTemplate template = SpringApplication.run(SpringService.class,
            "--rocketmq.name-server=" + Service.address, "--rocketmq.producer.group=spring-producer",
            "--rocketmq.producer.access-key=" + Service.KEY, "--rocketmq.producer.secret-key=" + Service.SECRET,
            "--rocketmq.consumer.access-key=" + Service.KEY, "--rocketmq.consumer.secret-key=" + Service.SECRET,
            "--rocketmq.producer.enable-msg-trace=true", "--logging.level.org.apache.rocketmq.spring=error")
            .getBean(RocketMQTemplate.class);
        Service.produce("plain", number -> template.syncSend("plain", message(number)));
        Service.produce("ordered", number -> template.syncSendOrderly("ordered", message(number), "key" + number % 8));
        Service.produce("failing", number -> template.syncSend("failing", message(number)));
        Service.produce("transactional", number -> {
            if (!commits(number)) {
                Service.write("V", "transactional", number);
            }
            template.sendMessageInTransaction("transactional", message(number), null);
        });
        Service.produce("requests", number -> {
            String reply = template.sendAndReceive("requests", message(number), String.class);
            if (!reply.equals(Long.toString(number))) {
                Service.write("C", "requests", -1);
            }
        });
    }

    private static Message<byte[]> message(long number) {
        return MessageBuilder.withPayload(Service.body(number)).build();
    }

    private static boolean commits(long number) {
        return number % 5 != 0;
    }

    private static long consumed(String name, MessageExt message) {
        long number = Service.number(message.getBody());
        Service.write("C", name, number);
        return number;
    }

    @Component
    @RocketMQMessageListener(topic = "plain", consumerGroup = "plain", enableMsgTrace = true)
    static class Plain implements RocketMQListener<MessageExt> {
        @Override
        public void onMessage(MessageExt message) {
            consumed("plain", message);
        }
    }

    @Component
    @RocketMQMessageListener(topic = "ordered", consumerGroup = "ordered", consumeMode = ConsumeMode.ORDERLY)
    static class Ordered implements RocketMQListener<MessageExt> {
        @Override
        public void onMessage(MessageExt message) {
            consumed("ordered", message);
        }
    }

    @Component
    @RocketMQMessageListener(topic = "transactional", consumerGroup = "transactional")
    static class Transactional implements RocketMQListener<MessageExt> {
        @Override
        public void onMessage(MessageExt message) {
            consumed("transactional", message);
        }
    }

    /** Leaves every third transaction to the broker's check. */
    @RocketMQTransactionListener
    static class Transactions implements RocketMQLocalTransactionListener {
        @Override
        public RocketMQLocalTransactionState executeLocalTransaction(Message message, Object argument) {
            boolean staysOpen = Service.number((byte[]) message.getPayload()) % 3 == 0;
            return staysOpen ? RocketMQLocalTransactionState.UNKNOWN : checkLocalTransaction(message);
        }

        @Override
        public RocketMQLocalTransactionState checkLocalTransaction(Message message) {
            boolean commits = commits(Service.number((byte[]) message.getPayload()));
            return commits ? RocketMQLocalTransactionState.COMMIT : RocketMQLocalTransactionState.ROLLBACK;
        }
    }

    @Component
    @RocketMQMessageListener(topic = "requests", consumerGroup = "requests")
    static class Requests implements RocketMQReplyListener<MessageExt, String> {
        @Override
        public String onMessage(MessageExt message) {
            return Long.toString(consumed("requests", message));
        }
    }

    @Component
    @RocketMQMessageListener(topic = "failing", consumerGroup = "failing", maxReconsumeTimes = 1)
    static class Failing implements RocketMQListener<MessageExt> {
        @Override
        public void onMessage(MessageExt message) {
            throw new IllegalStateException("this message is meant to become a dead letter");
        }
    }

    @Component
    @RocketMQMessageListener(topic = "%DLQ%failing", consumerGroup = "dead-letters")
    static class DeadLetters implements RocketMQListener<MessageExt> {
        @Override
        public void onMessage(MessageExt message) {
            consumed("failing", message);
        }
    }
}
