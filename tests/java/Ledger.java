import java.io.FileOutputStream;
import java.io.PrintStream;
import java.net.InetSocketAddress;
import java.net.SocketAddress;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.Callable;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Executors;
import java.util.concurrent.ScheduledExecutorService;
import java.util.concurrent.TimeUnit;
import org.apache.rocketmq.acl.common.AclClientRPCHook;
import org.apache.rocketmq.acl.common.SessionCredentials;
import org.apache.rocketmq.client.consumer.DefaultLitePullConsumer;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.ConsumeOrderlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.consumer.listener.MessageListenerOrderly;
import org.apache.rocketmq.client.consumer.rebalance.AllocateMessageQueueAveragely;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.LocalTransactionState;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.client.producer.TransactionListener;
import org.apache.rocketmq.client.producer.TransactionMQProducer;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageDecoder;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.common.message.MessageQueue;
import org.apache.rocketmq.remoting.RPCHook;

/**
 * An application with every kind of producer and consumer, all with default settings. With the client of 4.9 it neither
 * pops nor recalls.
 *
 * <p>Arguments: name servers, ledger, seconds for which transactions stay open, `4` or `5` for the client. The ledger
 * is described in src/soak/ledger/book.rs. Sending ends when the file LEDGER.stop exists. An existing ledger is continued.
 *
 * <p>Environment: ACCESS_KEY and SECRET_KEY for access control. With DELAY_LEVEL, timed messages have that level in place
 * of a timer, and ordered ones have a sharding key.
 */
public final class Ledger {
    private static final List<String> TOPICS = List.of("plain", "ordered", "transactional", "retried", "timed");
    private static final int KEYS = 8;
    private static final int QUEUES = 4;
    private static final int WARM_UP = -1;
    private static final int FOREIGN = -2;
    private static final String DELAY_LEVEL = System.getenv("DELAY_LEVEL");
    private static final RPCHook SIGNER = System.getenv("ACCESS_KEY") == null ? null
        : new AclClientRPCHook(new SessionCredentials(System.getenv("ACCESS_KEY"), System.getenv("SECRET_KEY")));

    /** Queues from which each group has received. */
    private static final Map<String, Set<String>> STARTED = new ConcurrentHashMap<>();
    private static final ScheduledExecutorService RECALLS = Executors.newSingleThreadScheduledExecutor();
    private static PrintStream ledger;
    private static Path stop;
    private static boolean isFive;
    private static int firstNumber;

    private Ledger() {
    }

    public static void main(String[] args) {
        System.setProperty("rocketmq.namesrv.addr", args[0]);
        stop = Path.of(args[1] + ".stop");
        isFive = args[3].equals("5");
        thread(() -> {
            ledger = new PrintStream(new FileOutputStream(args[1], true));
            // Higher than every number of an earlier run.
            firstNumber = Files.readAllLines(Path.of(args[1])).size();
            run(Long.parseLong(args[2]) * 1000);
            return null;
        });
    }

    private static void run(long openMillis) throws Exception {
        DefaultMQProducer first = new DefaultMQProducer("warm-up", SIGNER);
        first.start();
        // The first requests of a JVM can time out on a busy machine.
        while (attempt(() -> first.send(message("plain", WARM_UP))) == null) {
            Thread.sleep(500);
        }
        startConsumers();
        // A new group starts at the end of each queue.
        while (STARTED.values().stream().anyMatch(queues -> queues.size() < QUEUES)) {
            for (String topic : TOPICS) {
                for (MessageQueue queue : first.fetchPublishMessageQueues(topic)) {
                    attempt(() -> first.send(message(topic, WARM_UP), queue));
                }
            }
            Thread.sleep(1000);
        }
        first.shutdown();
        for (Thread sender : TOPICS.stream().map(topic -> thread(() -> produce(topic, openMillis))).toList()) {
            sender.join();
        }
        RECALLS.shutdown();
        RECALLS.awaitTermination(1, TimeUnit.MINUTES);
        write("E", "-", 0, null);
    }

    private static void startConsumers() throws Exception {
        for (int member = 0; member < 2; member++) {
            // Members of a group ask for routes at different times.
            Thread.sleep(member * 9000L);
            for (String topic : TOPICS) {
                consumer(topic, topic).start();
            }
            if (isFive) {
                DefaultMQPushConsumer popping = consumer("popping", "plain");
                popping.getClass().getMethod("setClientRebalance", boolean.class).invoke(popping, false);
                popping.start();
            }
        }
        DefaultMQPushConsumer broadcasting = consumer("broadcasting", "plain");
        // The package of this type differs between the clients.
        broadcasting.setMessageModel(Enum.valueOf(broadcasting.getMessageModel().getDeclaringClass(), "BROADCASTING"));
        broadcasting.start();
        DefaultLitePullConsumer assigned = new DefaultLitePullConsumer("assigned", SIGNER);
        STARTED.put("assigned", ConcurrentHashMap.newKeySet());
        // It shares its routes with a producer, which refreshes them.
        assigned.setInstanceName("plain");
        assigned.start();
        assigned.assign(assigned.fetchMessageQueues("plain"));
        thread(() -> {
            while (true) {
                assigned.poll().forEach(message -> consumed("assigned", message));
            }
        });
    }

    private static DefaultMQPushConsumer consumer(String group, String topic) throws Exception {
        STARTED.putIfAbsent(group, ConcurrentHashMap.newKeySet());
        DefaultMQPushConsumer consumer = new DefaultMQPushConsumer(group, SIGNER, new AllocateMessageQueueAveragely());
        consumer.subscribe(topic, "*");
        if (group.equals("ordered")) {
            consumer.registerMessageListener((MessageListenerOrderly) (messages, context) -> {
                consumed(group, messages.get(0));
                return ConsumeOrderlyStatus.SUCCESS;
            });
            return consumer;
        }
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
            MessageExt message = messages.get(0);
            if (group.equals("retried") && number(message) >= 0 && message.getReconsumeTimes() == 0) {
                return ConsumeConcurrentlyStatus.RECONSUME_LATER;
            }
            consumed(group, message);
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        return consumer;
    }

    private static void consumed(String group, MessageExt message) {
        STARTED.get(group).add(message.getStoreHost() + " " + message.getQueueId());
        if (number(message) != WARM_UP) {
            write("C", group, number(message), message.getStoreHost());
        }
    }

    private static Void produce(String topic, long openMillis) throws Exception {
        DefaultMQProducer producer = topic.equals("transactional") ? transactional(openMillis)
            : new DefaultMQProducer(topic + "-producer", SIGNER);
        if (topic.equals("plain")) {
            producer.setInstanceName("plain");
        }
        producer.start();
        for (int next = firstNumber; !Files.exists(stop); next++) {
            int number = next;
            SendResult sent = attempt(() -> send(producer, message(topic, number)));
            if (sent == null) {
                write("F", topic, number, null);
            } else {
                // The result of a transaction has no id with an address.
                String id = sent.getOffsetMsgId();
                write("S", topic, number, id == null ? null : MessageDecoder.decodeMessageId(id).getAddress());
                if (topic.equals("timed") && isFive && number % 2 == 1) {
                    RECALLS.schedule(() -> recall(producer, sent, number), 8, TimeUnit.SECONDS);
                }
            }
            Thread.sleep(topic.equals("plain") || topic.equals("ordered") ? 200 : 500);
        }
        return null;
    }

    private static SendResult send(DefaultMQProducer producer, Message message) throws Exception {
        switch (message.getTopic()) {
            case "ordered":
                if (DELAY_LEVEL != null) {
                    message.getProperties().put("__SHARDINGKEY", "key-" + number(message) % KEYS);
                }
                return producer.send(message, (all, sent, none) -> all.get(number(sent) % KEYS % all.size()), null);
            case "transactional":
                return producer.sendMessageInTransaction(message, null);
            case "timed":
                message.getProperties()
                    .putAll(DELAY_LEVEL == null ? Map.of("TIMER_DELAY_SEC", "20") : Map.of("DELAY", DELAY_LEVEL));
                return producer.send(message);
            default:
                return producer.send(message);
        }
    }

    private static void recall(DefaultMQProducer producer, SendResult sent, int number) {
        Object id = attempt(() -> producer.getClass().getMethod("recallMessage", String.class, String.class)
            .invoke(producer, "timed", sent.getClass().getMethod("getRecallHandle").invoke(sent)));
        write(id == null ? "U" : "V", "timed", number, null);
    }

    /** Odd numbers are rolled back. Two of three transactions stay open, and are decided when the broker checks. */
    private static DefaultMQProducer transactional(long openMillis) {
        TransactionMQProducer producer = new TransactionMQProducer("transactional-producer", SIGNER);
        producer.setTransactionListener(new TransactionListener() {
            @Override
            public LocalTransactionState executeLocalTransaction(Message message, Object none) {
                return number(message) % 3 == 0 ? decide(message) : LocalTransactionState.UNKNOW;
            }

            @Override
            public LocalTransactionState checkLocalTransaction(MessageExt message) {
                boolean isDue = System.currentTimeMillis() - message.getBornTimestamp() > openMillis;
                return isDue || Files.exists(stop) ? decide(message) : LocalTransactionState.UNKNOW;
            }
        });
        return producer;
    }

    private static LocalTransactionState decide(Message message) {
        if (number(message) % 2 == 0) {
            return LocalTransactionState.COMMIT_MESSAGE;
        }
        write("V", "transactional", number(message), null);
        return LocalTransactionState.ROLLBACK_MESSAGE;
    }

    private static Message message(String topic, int number) {
        Message message = new Message(topic, "entry".getBytes());
        message.putUserProperty("entry", Integer.toString(number));
        return message;
    }

    private static int number(Message message) {
        String number = message.getUserProperty("entry");
        return number == null ? FOREIGN : Integer.parseInt(number);
    }

    private static void write(String kind, String name, int number, SocketAddress broker) {
        int port = broker == null ? 0 : ((InetSocketAddress) broker).getPort();
        ledger.println(kind + " " + name + " " + number + " " + port + " " + System.currentTimeMillis());
    }

    /** Returns null after a failure. */
    private static <T> T attempt(Callable<T> request) {
        try {
            return request.call();
        } catch (Exception failed) {
            Throwable cause = failed.getCause() == null ? failed : failed.getCause();
            System.err.println(System.currentTimeMillis() + " " + cause.toString().lines().findFirst().orElse(""));
            return null;
        }
    }

    /** A failure ends the process, which the client's threads would keep alive. */
    private static Thread thread(Callable<Void> work) {
        Thread thread = new Thread(() -> {
            try {
                work.call();
            } catch (Throwable failed) {
                failed.printStackTrace();
                Runtime.getRuntime().halt(1);
            }
        });
        thread.start();
        return thread;
    }
}
