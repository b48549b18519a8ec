//! Files that a name server or broker reads at its start, and the command that starts it.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::class_archive;
use super::settings::{Acl, ClusterSettings};
use super::tls::TlsFiles;
use super::version::{AclGeneration, Version};
use crate::java::SERVER_COMPILERS;
use crate::jvm::{Program, pool};

/// Settings of all servers of a cluster.
#[derive(Debug)]
pub(super) struct Shared {
    pub(super) settings: ClusterSettings,
    pub(super) jars: PathBuf,
    pub(super) tls: Option<TlsFiles>,
}

impl Shared {
    /// The pool of JVMs, if these servers can run in it. TLS, access control 1.0 and the shapes keep state in their
    /// JVM, and only a JVM of its own can write the archive of classes.
    pub(super) fn pool(&self) -> Option<PathBuf> {
        let settings = &self.settings;
        let has_old_acl = settings.acl.is_some() && settings.version.acl_generation() == AclGeneration::One;
        let keeps_state = has_old_acl || settings.tls.is_some() || settings.shape.is_some();
        pool::of_this_run().filter(|_| !keeps_state && class_archive::exists(&self.jars))
    }
}

/// Settings of one broker.
#[derive(Debug)]
pub(super) struct BrokerFacts<'a> {
    pub(super) name: &'a str,
    pub(super) id: u64,
    pub(super) role: &'a str,
    pub(super) port: u16,
    pub(super) store: &'a Path,
    pub(super) name_servers: &'a str,
    /// Lines of its shape.
    pub(super) lines: &'a str,
}

/// Options of every server. One collector thread is enough for their small heaps.
const JVM: [&str; 8] = [
    "-XX:+UseSerialGC",
    SERVER_COMPILERS,
    "-XX:-UsePerfData",
    "--add-opens=java.base/java.nio=ALL-UNNAMED",
    "--add-opens=java.base/sun.nio.ch=ALL-UNNAMED",
    "--add-opens=java.base/java.lang=ALL-UNNAMED",
    "--add-opens=java.base/jdk.internal.ref=ALL-UNNAMED",
    "-Dio.netty.tryReflectionSetAccessible=true",
];

/// A name server with its home in `home`.
pub(super) fn name_server(shared: &Shared, home: &Path, port: u16) -> Program {
    let configuration = home.join("namesrv.conf");
    prepare_home(shared.settings.version, home);
    let lines = shared.settings.shape.map(|shape| shape.name_server_lines(home, port)).unwrap_or_default();
    fs::write(&configuration, format!("listenPort={port}\n{lines}")).unwrap();
    Program {
        main_class: "org.apache.rocketmq.namesrv.NamesrvStartup".to_owned(),
        arguments: vec!["-c".to_owned(), configuration.display().to_string()],
        ..java(shared, &shared.jars, home, &["-Xms32m", "-Xmx96m", "-XX:MaxDirectMemorySize=64m"])
    }
}

/// A broker with its home in `home`.
pub(super) fn broker(shared: &Shared, home: &Path, facts: &BrokerFacts<'_>) -> Program {
    prepare_home(shared.settings.version, home);
    let configuration = home.join("broker.conf");
    let mut lines = properties(&shared.settings, facts);
    if let Some(acl) = &shared.settings.acl {
        lines.extend(access_control(shared.settings.version, home, acl));
    }
    lines.extend(shared.settings.broker_properties.iter().cloned());
    let text: String = lines.iter().map(|(name, value)| format!("{name}={value}\n")).collect();
    fs::write(&configuration, text + facts.lines).unwrap();
    Program {
        main_class: "org.apache.rocketmq.broker.BrokerStartup".to_owned(),
        arguments: vec!["-c".to_owned(), configuration.display().to_string()],
        ..java(shared, &shared.jars, home, &["-Xms128m", "-Xmx320m", "-Xmn96m", "-XX:MaxDirectMemorySize=512m"])
    }
}

/// A proxy with its home in `home` and its settings in `configuration`.
pub(super) fn proxy(shared: &Shared, jars: &Path, home: &Path, configuration: &Path) -> Program {
    prepare_home(shared.settings.version, home);
    Program {
        main_class: "org.apache.rocketmq.proxy.ProxyStartup".to_owned(),
        arguments: ["-pm", "cluster", "-pc", &configuration.display().to_string()].map(str::to_owned).into(),
        ..java(shared, jars, home, &["-Xms96m", "-Xmx320m", "-XX:MaxDirectMemorySize=256m"])
    }
}

/// Runs a command with a file system in memory at `store` that only this process sees. The process keeps its id.
pub(super) fn on_own_disk(command: &Command, store: &Path, bytes: u64) -> Command {
    fs::create_dir_all(store).unwrap();
    let script = r#"mount -t tmpfs -o "size=$0" tmpfs "$1" && shift && exec "$@""#;
    let mut wrapped = Command::new("unshare");
    wrapped.args(["--map-root-user", "--mount", "sh", "-c", script, &bytes.to_string()]).arg(store);
    wrapped.arg(command.get_program()).args(command.get_args());
    wrapped
}

fn java(shared: &Shared, jars: &Path, home: &Path, memory: &[&str]) -> Program {
    let mut options: Vec<String> = memory.iter().chain(&JVM).map(|option| (*option).to_owned()).collect();
    options.extend(class_archive::options(jars));
    match (&shared.tls, shared.settings.tls) {
        (Some(tls), Some(settings)) => options.extend(tls.server_options(settings.require_client_certificate)),
        // By default, a server also accepts TLS with a certificate that it makes at its start, for seconds of CPU time.
        _ => options.push("-Dtls.server.mode=disabled".to_owned()),
    }
    let home = home.display();
    let properties = vec![
        format!("-Duser.home={home}"),
        format!("-Drocketmq.home.dir={home}"),
        // 5.x unpacks a library of 12 MB there at each start, and leaves it when it is killed.
        format!("-Djava.io.tmpdir={home}"),
        // 4.9.x finds its logging configuration in conf/; 5.x needs the path.
        format!("-Drmq.logback.configurationFile={home}/conf/logback_broker.xml"),
    ];
    Program { options, properties, class_path: jars.join("*").display().to_string(), ..Program::default() }
}

/// Makes a server log to its standard output, in place of forty files and the threads that write them.
fn prepare_home(version: Version, home: &Path) {
    let conf = home.join("conf");
    fs::create_dir_all(&conf).unwrap();
    let text = r#"<configuration>
  <appender name="output" class="ch.qos.logback.core.ConsoleAppender">
    <encoder><pattern>%d{HH:mm:ss.SSS} %p %c{0} %t - %m%n</pattern></encoder>
  </appender>
  <logger name="RocketmqRemoting" level="WARN"/>
  <logger name="RocketmqWaterMark" level="WARN"/>
  <logger name="RocketmqNamesrvWaterMark" level="WARN"/>
  <logger name="RocketmqTraffic" level="WARN"/>
  <logger name="RocketmqProxyWatermark" level="WARN"/>
  <logger name="RocketmqPop" level="ERROR"/>
  <root level="INFO"><appender-ref ref="output"/></root>
</configuration>
"#
    .to_owned();
    let text = if version.is_five() { text.replace("ch.qos", "org.apache.rocketmq.logging.ch.qos") } else { text };
    for name in ["logback_namesrv.xml", "logback_broker.xml"] {
        fs::write(conf.join(name), &text).unwrap();
    }
}

fn properties(settings: &ClusterSettings, facts: &BrokerFacts<'_>) -> Vec<(String, String)> {
    let announced = settings.announced.map_or_else(|| settings.host().to_owned(), |address| address.to_string());
    let mut lines: Vec<(&str, String)> = vec![
        ("brokerClusterName", settings.name.clone()),
        ("brokerName", facts.name.to_owned()),
        ("brokerId", facts.id.to_string()),
        ("brokerRole", facts.role.to_owned()),
        ("listenPort", facts.port.to_string()),
        ("haListenPort", (facts.port + 1).to_string()),
        ("namesrvAddr", facts.name_servers.to_owned()),
        ("brokerIP1", announced),
        ("brokerIP2", settings.host().to_owned()),
        ("storePathRootDir", facts.store.display().to_string()),
        ("storePathCommitLog", facts.store.join("commitlog").display().to_string()),
        // Small files: the commit log has pieces of 32 MiB.
        ("mapedFileSizeCommitLog", (32 << 20).to_string()),
        ("mappedFileSizeCommitLog", (32 << 20).to_string()),
        ("maxHashSlotNum", "50000".to_owned()),
        ("maxIndexNum", "200000".to_owned()),
        // Tests create their topics, and run on a disk that is nearly full.
        ("autoCreateTopicEnable", "false".to_owned()),
        ("diskMaxUsedSpaceRatio", "95".to_owned()),
        ("registerNameServerPeriod", "10000".to_owned()),
        // 5.x keeps one core busy from its start until this interval has passed once.
        ("transactionMetricFlushInterval", "200".to_owned()),
        // 5.5.0 keeps one core busy once its last transaction is older than this interval. The size makes it record the
        // end of each transaction at once all the same.
        ("transactionOpBatchInterval", "86400000".to_owned()),
        ("transactionOpMsgMaxSize", "1".to_owned()),
        ("timerWheelEnable", settings.has_timers().to_string()),
        // At this interval, 5.x compares 38 MB of its timer wheel byte by byte, for a second of processor time. After a
        // kill it delivers messages with a delay again that were sent or delivered since.
        ("timerFlushIntervalMs", if cfg!(debug_assertions) { "600000" } else { "60000" }.to_owned()),
        // Each of them polls a hundred times a second; the default is three.
        ("timerPutMessageThreadNum", "1".to_owned()),
    ];
    if settings.announced.is_some() {
        assert!(settings.version.is_five(), "releases before 5.0 cannot bind one address and announce another");
        lines.push(("bindAddress", settings.host().to_owned()));
    }
    lines.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
}

fn access_control(version: Version, home: &Path, acl: &Acl) -> Vec<(String, String)> {
    let lines: Vec<(&str, String)> = match version.acl_generation() {
        AclGeneration::One => {
            let accounts = format!(
                "globalWhiteRemoteAddresses: []\naccounts:\n\
                 - accessKey: {}\n  secretKey: {}\n  whiteRemoteAddress:\n  admin: true\n\
                 - accessKey: {}\n  secretKey: {}\n  whiteRemoteAddress:\n  admin: false\n  \
                 defaultTopicPerm: PUB|SUB\n  defaultGroupPerm: PUB|SUB\n{}",
                acl.admin.access_key, acl.admin.secret_key, acl.user.access_key, acl.user.secret_key, acl.accounts
            );
            fs::write(home.join("conf/plain_acl.yml"), accounts).unwrap();
            vec![("aclEnable", "true".to_owned())]
        }
        AclGeneration::Two => {
            let (key, secret) = (&acl.admin.access_key, &acl.admin.secret_key);
            let authentication = "org.apache.rocketmq.auth.authentication.provider";
            let authorization = "org.apache.rocketmq.auth.authorization.provider";
            vec![
                ("authenticationEnabled", "true".to_owned()),
                ("authenticationProvider", format!("{authentication}.DefaultAuthenticationProvider")),
                ("authenticationMetadataProvider", format!("{authentication}.LocalAuthenticationMetadataProvider")),
                ("initAuthenticationUser", format!(r#"{{"username":"{key}","password":"{secret}"}}"#)),
                ("innerClientAuthenticationCredentials", format!(r#"{{"accessKey":"{key}","secretKey":"{secret}"}}"#)),
                ("authorizationEnabled", "true".to_owned()),
                ("authorizationProvider", format!("{authorization}.DefaultAuthorizationProvider")),
                ("authorizationMetadataProvider", format!("{authorization}.LocalAuthorizationMetadataProvider")),
                ("authConfigPath", home.join("auth").display().to_string()),
            ]
        }
    };
    lines.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
}
