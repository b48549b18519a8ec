import org.apache.rocketmq.client.exception.MQClientException;
import org.apache.rocketmq.client.producer.DefaultMQProducer;

/**
 * Prints whether the route of a topic has no queue for producers. Fails if there is no route.
 *
 * <p>Options: --name-server, --topic.
 */
public final class Closed {
    private Closed() {
    }

    public static void main(String[] args) throws Exception {
        Arguments arguments = new Arguments(args);
        DefaultMQProducer producer = arguments.producer("causeway-send", "closed");
        boolean closed = false;
        try {
            producer.fetchPublishMessageQueues(arguments.text("topic"));
        } catch (MQClientException failure) {
            // The client has the same words for a name server that does not answer, and adds the cause.
            if (failure.getCause() != null) {
                throw failure;
            }
            closed = true;
        }
        System.out.println(new Json().put("closed", closed));
        producer.shutdown();
        Resident.exit(0);
    }
}
