package services;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Comparator;
import java.util.stream.Stream;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.typeinfo.TypeInformation;
import org.apache.flink.api.common.typeinfo.Types;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.rocketmq.source.RocketMQSource;
import org.apache.flink.connector.rocketmq.source.RocketMQSourceOptions;
import org.apache.flink.connector.rocketmq.source.reader.MessageView;
import org.apache.flink.connector.rocketmq.source.reader.deserializer.RocketMQDeserializationSchema;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.streaming.api.functions.sink.v2.DiscardingSink;
import org.apache.flink.util.Collector;
import org.apache.rocketmq.acl.common.AclClientRPCHook;
import org.apache.rocketmq.acl.common.SessionCredentials;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.message.Message;

/** Member 0 is a job with Apache's connector for Flink, which continues at its last checkpoint. Member 1 feeds it. */
public final class FlinkService {
    private FlinkService() {
    }

    public static void main(String[] args) throws Exception {
        Service.open(args);
        if (Service.member == 0) {
            runJob();
            return;
        }
        DefaultMQProducer producer = new DefaultMQProducer(Service.topic + "-producer",
            new AclClientRPCHook(new SessionCredentials(Service.KEY, Service.SECRET)));
        producer.setNamesrvAddr(Service.address);
        producer.start();
        Service.produce(Service.topic, number -> producer.send(new Message(Service.topic, Service.body(number))));
    }

    private static void runJob() throws Exception {
        Path checkpoints = Files.createDirectories(Path.of(Service.path + ".checkpoints"));
        Configuration settings = new Configuration();
        settings.setString("rest.bind-address", "127.0.0.1");
        settings.setString("execution.checkpointing.dir", checkpoints.toUri().toString());
        settings.setString("execution.checkpointing.externalized-checkpoint-retention", "RETAIN_ON_CANCELLATION");
        try (Stream<Path> files = Files.walk(checkpoints)) {
            files.filter(file -> file.endsWith("_metadata"))
                .max(Comparator.comparingLong(file -> file.toFile().lastModified()))
                .ifPresent(last -> settings.setString("execution.state-recovery.path", last.toUri().toString()));
        }
        RocketMQSource<Long> source = RocketMQSource.<Long>builder().setEndpoints(Service.address)
            .setGroupId(Service.topic).setTopics(Service.topic).setDeserializer(new Numbers())
            .setConfig(RocketMQSourceOptions.OPTIONAL_ACCESS_KEY, Service.KEY)
            .setConfig(RocketMQSourceOptions.OPTIONAL_SECRET_KEY, Service.SECRET).build();
        StreamExecutionEnvironment job = StreamExecutionEnvironment.createLocalEnvironment(1, settings);
        job.enableCheckpointing(5_000);
        job.fromSource(source, WatermarkStrategy.noWatermarks(), "source").uid("source").map(number -> {
            Service.write("C", Service.topic, number);
            return number;
        }).sinkTo(new DiscardingSink<>());
        job.execute();
    }

    private static final class Numbers implements RocketMQDeserializationSchema<Long> {
        @Override
        public void deserialize(MessageView message, Collector<Long> out) throws IOException {
            out.collect(Service.number(message.getBody()));
        }

        @Override
        public TypeInformation<Long> getProducedType() {
            return Types.LONG;
        }
    }
}
