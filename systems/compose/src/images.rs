//! The usual images: what they are for, and how clients talk to them.

use crate::service::{ComposeService, texts};

/// What an image is for. The order is that of preference, when a draft chooses what to test.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Purpose {
    Database,
    Queue,
    Cache,
    /// It elects leaders for another product, unless it stands alone.
    Coordination,
    Proxy,
    /// Monitoring, admin pages and tools for development.
    Tool,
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
            template: concat!($(include_str!(concat!("../templates/", $template, ".toml")))?),
        },)+];
    };
}

// The first match counts, so `mongo-express` and `redis-exporter` are tools.
images! {
    Tool 0 "exporter ui gui admin adminer pgadmin pgadmin4 phpmyadmin express commander insight redisinsight dashboard \
        dashboards console manager kibana grafana prometheus alertmanager cadvisor loki promtail tempo jaeger \
        jaegertracing zipkin otel opentelemetry fluentd fluent logstash filebeat metricbeat telegraf mailhog mailpit \
        maildev mailcatcher kafdrop akhq kcat kafkacat portainer watchtower certbot mc cli backup";
    Coordination 26379 "sentinel";
    Proxy 6432 "pgbouncer pgcat" "postgres";
    Proxy 5432 "pgpool" "postgres";
    Proxy 6033 "proxysql" "mysql";
    Proxy 80 "nginx openresty traefik haproxy caddy varnish envoy kong";
    Database 5432 "patroni spilo" "patroni";
    Database 5432 "postgres postgresql postgis timescaledb pgvector citus" "postgres";
    Database 26257 "cockroach" "postgres";
    Database 5433 "yugabyte" "postgres";
    Database 27017 "mongo mongodb" "mongodb";
    Database 3306 "mysql mariadb galera percona" "mysql";
    Database 1433 "mssql sql";
    Database 9042 "cassandra scylla scylladb";
    Database 9200 "elasticsearch opensearch";
    Database 8123 "clickhouse";
    Database 5984 "couchdb";
    Database 7687 "neo4j";
    Database 8086 "influxdb";
    Database 9000 "minio";
    Database 7700 "meilisearch";
    Database 6333 "qdrant";
    Database 8200 "vault openbao";
    Queue 9092 "kafka redpanda";
    Queue 6650 "pulsar";
    Queue 5672 "rabbitmq" "rabbitmq";
    Queue 4222 "nats" "nats";
    Queue 61616 "activemq artemis";
    Queue 1883 "mosquitto emqx";
    Cache 6379 "redis valkey keydb dragonfly redismod" "redis";
    Cache 11211 "memcached";
    Coordination 2379 "etcd" "etcd";
    Coordination 2181 "zookeeper" "zookeeper";
    Coordination 8500 "consul" "consul";
}

impl Image {
    /// The product that a service runs. It is known by its image. A service that is built, or has an
    /// unknown image, is known by the usual port of a product that has a client here.
    pub fn of(service: &ComposeService) -> Option<&'static Image> {
        let image = service.spec["image"].as_str().unwrap_or_default();
        let name = image.split('@').next()?.rsplit('/').next()?.split(':').next()?;
        let command = &service.spec["command"];
        let is_sentinel = command.as_str().into_iter().chain(texts(command)).any(|it| it.contains("sentinel"));
        let owner = image.rsplit('/').nth(1).filter(|_| ["server", "all-in-one"].contains(&name));
        let by_name = Image::named(if is_sentinel { "sentinel" } else { owner.unwrap_or(name) });
        // The image of an application may be named after its database.
        let is_built = service.spec["build"].is_object();
        let by_name = by_name.filter(|it| !is_built || service.ports().first().is_none_or(|port| *port == it.port));
        let has_port = |it: &&Image| !it.template.is_empty() && service.ports().first() == Some(&it.port);
        let by_service = || Image::named(&service.written_as).filter(|it| is_built && it.purpose == Purpose::Proxy);
        by_name.or_else(|| IMAGES.iter().rfind(has_port)).or_else(by_service)
    }

    fn named(name: &str) -> Option<&'static Image> {
        let words = Vec::from_iter(name.split(['-', '_', '.']));
        IMAGES.iter().find(|image| image.names.split_whitespace().any(|word| words.contains(&word)))
    }

    /// Whether it holds data that others depend on.
    pub fn is_store(&self) -> bool {
        self.purpose < Purpose::Proxy
    }
}
