//! The usual images: what they are for, and how clients talk to them.

use sut::words::{Words, is_in};

use super::build_stage::BuildStage;
use super::command::ServiceCommand;
use super::ports::WEB_PORTS;
use crate::compose::service::ComposeService;

/// Words that only name an edition of a product, as in `cp-kafka` and `redis-stack-server`.
const EDITIONS: &str = "server cp ce ee oss community enterprise stack ha cluster xtradb repmgr alpine docker eclipse \
    unprivileged collector contrib all in one azure edge linux standalone bit local db rs j";
/// After the name of a product, these name a tool for it: `mongo-express`, but not `order-manager`.
const TOOL_SUFFIXES: &str = "ui gui webui admin express commander insight dashboard dashboards console manager cli \
    backup browser";
/// The variables without which the usual image of a database does not start.
const SETUP_VARIABLES: [(&str, &str); 2] = [("POSTGRES_PASSWORD", "postgres"), ("MYSQL_ROOT_PASSWORD", "mysql")];
const DATABASE_NAMES: &str = "db database";

/// What an image is for. The order is that of preference, when a draft chooses what to test.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Purpose {
    Database,
    Queue,
    Cache,
    /// It elects leaders for another product, unless it stands alone.
    Coordination,
    /// A proxy in front of a database.
    Pool,
    Proxy,
    /// A ready-made server that applications call, such as one for logins.
    Backing,
    /// Monitoring, admin pages and tools for development.
    Tool,
    /// It changes the schema of a database, and exits.
    Migration,
    /// Test runners and load generators.
    Testing,
}

/// One product.
#[derive(Debug, PartialEq)]
pub(crate) struct Image {
    /// The words in the names of its images.
    names: &'static str,
    pub purpose: Purpose,
    /// Its port for clients; 0 if a draft never needs it.
    pub port: u16,
    /// The settings from its probes to its workload; empty if it has no client here.
    pub template: &'static str,
}

macro_rules! images {
    ($($purpose:ident $port:literal $names:literal $($template:literal)?;)+) => {
        const IMAGES: &[Image] = &[$(Image {
            names: $names,
            purpose: Purpose::$purpose,
            port: $port,
            template: concat!($(include_str!(concat!("../../../templates/", $template, ".toml")))?),
        },)+];
    };
}

// The first match counts, so `redis-exporter` is a tool. Names have no digits: see `Words`.
images! {
    Tool 0 "exporter adminer pgadmin pgweb pghero phpmyadmin phpredisadmin redisinsight dbgate cloudbeaver mongoku \
        kibana grafana prometheus pushgateway alertmanager cadvisor loki promtail tempo alloy jaeger jaegertracing \
        zipkin otel opentelemetry fluentd fluent logstash filebeat metricbeat telegraf statsd seq dozzle mailhog \
        mailpit maildev mailcatcher inbucket kafdrop akhq kowl kcat kafkacat cerebro attu flower asynqmon swagger \
        portainer watchtower autoheal certbot ngrok cloudflared jupyter notebook selenium";
    Migration 0 "flyway liquibase migrate dbmate goose sqitch";
    Testing 0 "locust jmeter gatling cypress newman";
    Backing 8080 "keycloak wiremock imgproxy";
    Backing 11434 "ollama";
    Backing 4566 "localstack";
    Backing 0 "azurite gotenberg tika clamav chrome chromium browserless postfix smtp metabase mlflow temporal \
        registry connect ksqldb searxng mercure centrifugo soketi collabora documentserver sonarqube";
    Coordination 26379 "sentinel";
    Pool 6432 "pgbouncer pgcat" "postgres";
    Pool 5432 "pgpool" "postgres";
    Pool 6033 "proxysql" "mysql";
    Proxy 80 "nginx openresty traefik haproxy caddy varnish envoy httpd";
    Proxy 8000 "kong";
    Database 5432 "patroni spilo" "patroni";
    Database 5432 "postgres postgresql postgis timescaledb pgvector pgvecto pgautoupgrade citus" "postgres";
    Database 26257 "cockroach" "postgres";
    Database 5433 "yugabyte" "postgres";
    Database 27017 "mongo mongodb" "mongodb";
    Database 3306 "mysql mariadb galera percona" "mysql";
    Database 1433 "mssql sql sqlserver";
    Database 9042 "cassandra scylla scylladb";
    Database 9200 "elasticsearch opensearch";
    Database 8123 "clickhouse";
    Database 5984 "couchdb";
    Database 7687 "neo";
    Database 8086 "influxdb";
    Database 9000 "minio";
    Database 7700 "meilisearch";
    Database 6333 "qdrant";
    Database 8000 "chroma chromadb surrealdb dynamodb";
    Database 8080 "weaviate";
    Database 19530 "milvus";
    Database 8983 "solr";
    Database 8108 "typesense";
    Database 8529 "arangodb";
    Database 28015 "rethinkdb";
    Database 8200 "vault openbao";
    Queue 9092 "kafka redpanda";
    Queue 6650 "pulsar";
    Queue 5672 "rabbitmq" "rabbitmq";
    Queue 4222 "nats" "nats";
    Queue 61616 "activemq artemis";
    Queue 1883 "mosquitto emqx";
    Queue 11300 "beanstalkd";
    Cache 6379 "redis valkey keydb dragonfly redismod garnet" "redis";
    Cache 11211 "memcached";
    Coordination 2379 "etcd" "etcd";
    Coordination 2181 "zookeeper" "zookeeper";
    Coordination 8500 "consul" "consul";
}

impl Image {
    /// The product that a service runs: by its image, the base of its build, its port or its name.
    pub(super) fn of(service: &ComposeService, stage: &BuildStage, command: &ServiceCommand) -> Option<&'static Image> {
        if ["-sentinel", "sentinel.conf", "sentinel.sh"].iter().any(|sign| command.text.contains(sign)) {
            return Image::named("sentinel");
        }
        let has_port = |it: &&Image| !it.template.is_empty() && service.ports().first() == Some(&it.port);
        Image::from_reference(service.spec["image"].as_str().unwrap_or_default(), service)
            .or_else(|| Image::from_reference(&stage.base_image, service))
            .or_else(|| IMAGES.iter().rfind(has_port))
            .or_else(|| Image::named("nginx").filter(|_| command.words.any_in("nginx")))
            .or_else(|| Image::from_service_name(service))
            .filter(|image| image.purpose < Purpose::Tool || !is_named_application(service))
    }

    fn from_reference(reference: &str, service: &ComposeService) -> Option<&'static Image> {
        let name = image_name(reference);
        let owner = reference.rsplit('/').nth(1).unwrap_or_default();
        let words = Words::new(name).without(EDITIONS);
        let words = if words.is_empty() { Words::new(owner) } else { words };
        let subject = words.without(TOOL_SUFFIXES);
        let is_for_product = subject.is_empty() || IMAGES.iter().any(|image| subject.all_in(image.names));
        let is_ready_made = !service.spec["build"].is_object();
        let is_by_vendor = !subject.is_empty()
            || IMAGES.iter().flat_map(|it| it.names.split_whitespace()).any(|it| owner.starts_with(it));
        match name {
            "k6" => Image::with_purpose(Purpose::Testing),
            "mc" => Image::with_purpose(Purpose::Tool),
            _ if is_ready_made && words.last_in(TOOL_SUFFIXES) && is_for_product && is_by_vendor => {
                Image::with_purpose(Purpose::Tool)
            }
            _ => IMAGES.iter().find(|image| words.all_in(image.names) || image.is_variant(&words, service)),
        }
    }

    /// Whether a longer name means this product. An application may be named after its database.
    fn is_variant(&self, words: &Words, service: &ComposeService) -> bool {
        let ports = service.ports();
        let is_ready_made = !service.spec["build"].is_object();
        let stands_alone = service.spec["depends_on"].is_null();
        if self.is_store() {
            let may_be_plain = ports.is_empty() && stands_alone && is_ready_made;
            return words.any_in(self.names) && (ports.contains(&self.port) || may_be_plain);
        }
        let has_web_port = ports.iter().any(|port| WEB_PORTS.contains(port));
        let is_application = !is_ready_made || is_named_application(service) || (has_web_port && !stands_alone);
        words.last_in(self.names) && (self.purpose == Purpose::Proxy || !is_application)
    }

    fn from_service_name(service: &ComposeService) -> Option<&'static Image> {
        let words = Words::new(&service.written_as);
        let setup = SETUP_VARIABLES.iter().find(|(variable, _)| service.spec["environment"].get(variable).is_some());
        // `wait-for-db` may have the same variables as `shop-db`, but it depends on the database.
        let stands_alone = service.spec["depends_on"].is_null();
        let is_database = words.all_in(DATABASE_NAMES) || (words.last_in(DATABASE_NAMES) && stands_alone);
        if let Some((_, product)) = setup.filter(|_| is_database) {
            return Image::named(product);
        }
        let words = words.without(EDITIONS);
        let ports = service.ports();
        IMAGES.iter().find(|image| match image.purpose {
            Purpose::Proxy | Purpose::Tool => words.last_in(image.names),
            _ if image.is_store() => words.all_in(image.names) && (ports.is_empty() || ports.contains(&image.port)),
            _ => words.all_in(image.names),
        })
    }

    fn named(name: &str) -> Option<&'static Image> {
        IMAGES.iter().find(|image| image.is_named(name))
    }

    pub(super) fn is_named(&self, name: &str) -> bool {
        is_in(self.names, name)
    }

    fn with_purpose(purpose: Purpose) -> Option<&'static Image> {
        IMAGES.iter().find(|image| image.purpose == purpose)
    }

    /// Whether it holds data that others depend on, or helps a product that does.
    pub fn is_store(&self) -> bool {
        self.purpose < Purpose::Proxy
    }

    /// Whether it is a database, a queue or a cache.
    pub fn holds_data(&self) -> bool {
        self.purpose < Purpose::Coordination
    }
}

/// The name in a reference, without owner, tag and digest.
pub(super) fn image_name(reference: &str) -> &str {
    let last = reference.rsplit('/').next().unwrap_or_default();
    last.split([':', '@']).next().unwrap_or_default()
}

fn is_named_application(service: &ComposeService) -> bool {
    Words::new(&service.written_as).all_in("app api web backend server")
}
