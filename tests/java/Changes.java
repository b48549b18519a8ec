import io.debezium.engine.DebeziumEngine;
import io.debezium.engine.format.Json;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.util.Map;
import java.util.Properties;

/** Changes PORT USER PASSWORD TABLE FILE: writes Debezium's records of a table in its default form, one in each line. */
final class Changes {
    public static void main(String[] arguments) throws Exception {
        Properties settings = new Properties();
        settings.putAll(Map.of("name", "changes", "topic.prefix", "shop", "plugin.name", "pgoutput",
            "connector.class", "io.debezium.connector.postgresql.PostgresConnector",
            "offset.storage", "org.apache.kafka.connect.storage.MemoryOffsetBackingStore"));
        settings.putAll(Map.of("database.hostname", "127.0.0.1", "database.port", arguments[0], "database.dbname", "shop",
            "database.user", arguments[1], "database.password", arguments[2], "table.include.list", "public." + arguments[3]));
        PrintStream records = new PrintStream(arguments[4], StandardCharsets.UTF_8);
        DebeziumEngine.create(Json.class).using(settings).notifying(change -> {
            // RocketMQ has no tombstones.
            if (change.value() != null) {
                records.println(change.value());
            }
        }).build().run();
    }
}
