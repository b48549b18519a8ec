//! The parameters of all targets, with their types and EventBridge's names. Checks and forms are made from these.

mod types;

use causeway_rules::transform::Expression;

pub use self::types::{Body, FromParameter, Key, Number, Pairs, Seconds, Statuses, Use};
use self::types::{choices, settings};
use crate::parameters::{Parameters, Url};

choices! {
    HttpMethod { Post = "POST", Put = "PUT", Patch = "PATCH", Delete = "DELETE", Get = "GET", Head = "HEAD" }
    /// Modes of CloudEvents over HTTP.
    HttpMode { Structured = "structured", Binary = "binary" }
    TokenMethod { Post = "POST", Get = "GET", Put = "PUT" }
    TokenAuthentication { Body = "body", Basic = "basic" }
    BulkAction { Index = "index", Create = "create" }
    SecurityProtocol { Plaintext = "PLAINTEXT", Ssl = "SSL", SaslPlaintext = "SASL_PLAINTEXT", SaslSsl = "SASL_SSL" }
    SaslMechanism { Plain = "PLAIN", ScramSha256 = "SCRAM-SHA-256", ScramSha512 = "SCRAM-SHA-512" }
    Compression { None = "none", Gzip = "gzip", Snappy = "snappy", Lz4 = "lz4", Zstd = "zstd" }
    ChangeFormat { Canal = "canal", Debezium = "debezium" }
    Addressing { Path = "path", Host = "host" }
    /// Commands that write data. Others could run scripts from events, change the server or block the connection.
    RedisCommand {
        Xadd = "XADD", Rpush = "RPUSH", Lpush = "LPUSH", Publish = "PUBLISH", Set = "SET", Setex = "SETEX", Del = "DEL",
        Unlink = "UNLINK", Expire = "EXPIRE", Incr = "INCR", Incrby = "INCRBY", Hset = "HSET", Hdel = "HDEL",
        Hincrby = "HINCRBY", Sadd = "SADD", Srem = "SREM", Zadd = "ZADD", Zincrby = "ZINCRBY", Zrem = "ZREM",
        Pfadd = "PFADD", Geoadd = "GEOADD",
    }
}

settings! {
    /// Every type has these.
    Limits {
        batch_size: Option<Number<1, 10_000>> = Constant,
        timeout_seconds: Option<Number<1, 300>> = Constant,
        batch_milliseconds: Option<Number<0, 60_000>> = Constant,
        order_by: Option<Expression> = PerEvent,
        maximum_retries: Option<Number<0, 10_000>> = Constant,
        maximum_retry_seconds: Option<Seconds> = Constant,
    }
    ConnectionName { connection: Option<String> = Address ["InstanceId"] }
    Server { address: String = Address ["ConnectionStringAndPort"], tls: bool = Address }
    Login {
        username: Option<String> = Constant ["AccountName", "SaslUser"],
        password: Option<String> = Secret ["AccountPassword", "SaslPassword"],
    }
    Certificates {
        ca_certificate: Option<String> = Address,
        client_certificate: Option<String> = Constant ["SslKeystoreCertificateChain"],
        client_key: Option<String> = Secret ["SslKeystoreKey"],
    }
    Proxy {
        proxy: Option<Url> = Address,
        proxy_username: Option<String> = Constant,
        proxy_password: Option<String> = Secret,
    }
    ApiKey { api_key_name: Option<String> = Constant, api_key_value: Option<String> = Secret }
    TokenRequest {
        token_url: Option<Url> = Address,
        token_method: Option<TokenMethod> = Constant,
        token_authentication: Option<TokenAuthentication> = Constant,
        client_id: Option<String> = Constant,
        client_secret: Option<String> = Secret,
        token_body: Pairs = Secret,
        token_header: Pairs = Secret,
        token_query: Pairs = Secret,
    }

    Topic {
        instance: String = Address ["InstanceId"],
        topic: String = Address,
        body: Body = PerEvent,
        properties: Option<Expression> = PerEvent,
        keys: Option<Expression> = PerEvent,
        tags: Option<Expression> = PerEvent ["tag"],
        sharding_key: Option<Expression> = PerEvent,
        mirror: bool = Constant,
    }
    Bus { bus: String = Constant ["EventBusName"], body: Body = PerEvent }

    HttpEndpoint { url: Url = Url, method: Option<HttpMethod> = Constant, token: Option<String> = Secret }
    DestinationName { destination: String = Address ["Name"] }
    HttpMessage {
        body: Body = PerEvent ["BodyParameters"],
        headers: Option<Expression> = PerEvent ["HeaderParameters"],
        query: Option<Expression> = PerEvent ["QueryStringParameters"],
        mode: Option<HttpMode> = Constant,
        final_statuses: Option<Statuses> = Constant,
        array: bool = Constant,
    }

    /// The address of a robot holds its token.
    Robot {
        url: Url = Secret,
        text: Option<Expression> = PerEvent,
        body: Option<Expression> = PerEvent,
        ca_certificate: Option<String> = Address,
    }
    RobotKey { secret_key: Option<String> = Secret }

    SearchServer { url: Url = Url }
    Document {
        index: Expression = PerEvent,
        document_id: Option<Expression> = PerEvent,
        action: Option<BulkAction> = Constant,
        delete_on_null: bool = Constant,
        body: Body = PerEvent,
    }

    KafkaServers {
        bootstrap_servers: String = Address ["Bootstraps"],
        security_protocol: Option<SecurityProtocol> = Address,
        sasl_mechanism: Option<SaslMechanism> = Address,
    }
    KafkaMessage {
        topic: Option<String> = Constant,
        dynamic_topic: Option<Expression> = PerEvent,
        key: Option<Expression> = PerEvent,
        body: Option<Expression> = PerEvent ["Value"],
        headers: Option<Expression> = PerEvent,
        timestamp: Option<Expression> = PerEvent,
        partition: Option<Expression> = PerEvent,
        mirror: bool = Constant,
        compression: Option<Compression> = Constant ["CompressionType"],
    }

    SqlLogin {
        database: String = Constant ["DBName"],
        username: String = Constant ["AccountName", "SaslUser"],
        password: Option<String> = Secret ["AccountPassword", "SaslPassword"],
    }
    SqlStatement {
        statement: Option<Expression> = PerEvent ["ExecuteSQL"],
        changes: Option<ChangeFormat> = Constant,
        table: Option<String> = Constant,
        once: bool = Constant,
    }

    AmqpLogin {
        username: String = Constant ["AccountName", "SaslUser"],
        password: String = Secret ["AccountPassword", "SaslPassword"],
    }
    AmqpMessage {
        vhost: Option<String> = Constant ["VirtualHostName"],
        exchange: Option<String> = Constant,
        routing_key: Option<Expression> = PerEvent,
        queue: Option<String> = Constant ["QueueName"],
        body: Body = PerEvent,
        message_id: Option<Expression> = PerEvent,
        headers: Option<Expression> = PerEvent ["Properties"],
    }

    RedisDatabase { database: Option<Number<0, 65_535>> = Constant ["DBName"] }
    /// `arguments` is a JSON array; without it the only further argument is the event.
    RedisWrite {
        command: RedisCommand = Constant,
        key: Expression = PerEvent,
        arguments: Option<Expression> = PerEvent,
    }

    S3Bucket {
        url: Url = Address,
        bucket: String = Constant,
        region: Option<String> = Constant,
        addressing: Option<Addressing> = Constant,
        access_key: String = Constant,
        secret_key: String = Secret,
        session_token: Option<String> = Secret,
    }
    S3Object { key: Expression = PerEvent, body: Body = PerEvent }
}
