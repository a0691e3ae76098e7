//! The folders of `examples/`, compiled into the binary for `assize new example`.

use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use terminal::exit::{CliError, CliResult, Exit, unwritable, usage};

use crate::new::{create, create_folder};
use crate::schema::SchemaKind;

pub(crate) struct Example {
    pub name: &'static str,
    pub about: &'static str,
    /// Paths in its folder, with their contents.
    files: &'static [(&'static str, &'static [u8])],
}

macro_rules! examples {
    ($($name:literal, $about:literal: $($file:literal)+;)+) => {
        pub(crate) const EXAMPLES: &[Example] = &[$(Example {
            name: $name,
            about: $about,
            files: &[$(($file, include_bytes!(concat!("../../../examples/", $name, "/", $file))),)+],
        },)+];
    };
}

examples! {
    "bank", "transfers between accounts; the wrong bank loses concurrent ones":
        "accounts.csv" "bank.py" "right.toml" "wrong.toml";
    "billing", "an API with PostgreSQL in Compose, whose double charge is found without a plan":
        "app.py" "compose.yaml" "make-images.sh" "openapi.json";
    "broker", "queues and locks over HTTP, right and wrong":
        "broker.py" "lock-wrong.toml" "lock.toml" "queue-wrong.toml" "queue.toml";
    "checkout", "an application with PostgreSQL and Redis in Compose, and five usual mistakes":
        "app.py" "compose.yaml" "make-images.sh" "plan.toml" "postgres/Dockerfile" "postgres/entrypoint.sh"
        "tests.toml" "tests/test_faults.py";
    "compaction", "a store whose bug needs a kill between two system calls":
        "right.toml" "store.py" "wrong.toml";
    "compose", "three etcd containers from a Compose file":
        "compose.yaml" "etcd.toml" "import-image.sh" "serializable.toml";
    "foca", "Rust: a SWIM library in the simulated world":
        "Cargo.toml" "src/main.rs" "src/member.rs";
    "forum", "an API with an OpenAPI file, and five mistakes that show without a model":
        "forum.py" "openapi.yaml" "plan.toml";
    "found", "plans that repeat bugs in PostgreSQL, Patroni, etcd, Galera, Redis, Chroma and PySyncObj":
        "chroma-index-metadata.toml" "chroma_store.py"
        "etcd-first-start.toml" "etcd-unsynced.toml" "postgres-write-skew.toml" "pysyncobj-forgotten-term.toml"
        "pysyncobj-invariants.toml" "pysyncobj-journal-trim.toml" "pysyncobj-large-entry.toml"
        "pysyncobj-partial-snapshot.toml" "redis-sentinel-failover.toml" "galera-all-crash.toml"
        "patroni-paused-primary.toml";
    "glomers", "nodes for the Gossip Glomers challenges":
        "broadcast.py" "broadcast.toml" "counter.js";
    "grpc", "a store that speaks gRPC and WebSocket":
        "kv.proto" "right.toml" "scenario.toml" "store.py" "websocket.toml" "wrong.toml";
    "hosts", "a script that makes hosts for `--hosts` on this machine":
        "with-hosts";
    "kubernetes", "a Deployment whose rollout loses requests, and a StatefulSet of etcd":
        "etcd.toml" "etcd.yaml" "web.yaml";
    "nginx", "nginx in front of an application in Compose; the wrong one keeps a stale address":
        "app.conf" "compose.yaml" "make-image.sh" "plan.toml" "right.conf" "wrong.conf";
    "payments", "a shop that retries after a 503, and pays twice without an idempotency key":
        "app.py" "plan.toml";
    "postgres", "PostgreSQL through a client program, at two isolation levels":
        "client.py" "repeatable-read.toml" "serializable.toml";
    "power", "etcd, LMDB, MariaDB, PostgreSQL and SQLite under power cuts":
        "cuts.toml" "etcd-no-sync.toml" "etcd.toml" "lmdb-no-sync.toml" "lmdb-writemap.toml" "lmdb.toml" "lmdb_store.py"
        "mariadb-no-sync.toml" "mariadb.py" "mariadb.sh" "mariadb.toml" "postgres-no-sync.toml" "postgres.sh"
        "postgres.toml" "sqlite-journal.toml" "sqlite-no-sync.toml" "sqlite.toml" "sqlite_store.py";
    "primary-backup", "Rust: a protocol of your own in the simulated world":
        "Cargo.toml" "src/lib.rs" "tests/seeds.rs";
    "pysyncobj", "a store on a Raft library, to search for bugs":
        "invariants.py" "node.py" "plan.toml" "snapshots.toml";
    "race", "a data race between threads":
        "counters.py" "locked.toml" "racy.toml";
    "raft-rs", "Rust: the Raft library of TiKV in the simulated world":
        "Cargo.toml" "src/client.rs" "src/journal.rs" "src/lib.rs" "src/main.rs" "src/members.rs" "src/message.rs"
        "src/oracle.rs" "src/server.rs" "src/settings.rs" "src/subject.rs" "tests/seeds.rs";
    "redis", "a failover of Redis Sentinel in virtual time":
        "client.py" "failover.toml" "node.sh" "patient.toml";
    "robustness", "malformed input for assize's own servers":
        "nodes.toml" "proxy.toml" "serve.toml";
    "sealed", "Vault, unsealed after each start":
        "vault.toml";
    "seats", "your own operations, model and rule for a ticket shop, in Python and JavaScript":
        "javascript.toml" "mail.py" "mail.toml" "model.js" "model.py" "plan.toml" "server.py";
    "sessions", "users who log in, upload and poll":
        "app.py" "picture.png" "plan.toml";
    "shop", "a web shop; the wrong one sells more than it has":
        "customers.csv" "items.jsonl" "right.toml" "shop.py" "wrong.toml";
    "slower", "two builds to compare, one of them slower":
        "new" "old" "plan.toml" "store.py";
    "soak", "a memory leak and a slow-down":
        "leaks.toml" "quiet.toml" "server.py" "slows.toml";
    "spark", "latency across many runs, in Spark SQL":
        "latency.py";
    "sqlite", "SQLite with and without transactions":
        "right.toml" "store.py" "wrong.toml";
    "store", "a replicated key-value store of 40 lines, right and wrong":
        "log-wrong.toml" "log.py" "log.toml" "right.py" "right.toml" "wrong.py" "wrong.toml";
    "streams", "Redis streams with a consumer group, checked by a model of your own":
        "plan.toml" "streams.py";
    "orders", "a shop that consumes its orders from Kafka, with a worker that may repeat them":
        "plan.toml" "Shop.java";
    "tasks", "background tasks on Celery and Redis in Compose, and two usual mistakes":
        "compose.yaml" "make-images.sh" "plan.toml" "web.py" "worker.py";
    "vault", "a service with security findings, and one without":
        "right.toml" "vault.py" "wrong.toml";
    "webshop", "a shop with forms, a cache and a worker in Compose, to search from a recording":
        "compose.yaml" "make-images.sh" "shop/app.py" "shop/database.py" "shop/schema.sql"
        "shop/templates/account.html" "shop/templates/basket.html" "shop/templates/csrf.html"
        "shop/templates/layout.html" "shop/templates/order.html" "shop/templates/orders.html"
        "shop/templates/product.html" "shop/templates/products.html" "shop/worker.py" "visit.py";
}

/// Writes the folder `name`, and beside it the other examples whose files it uses.
pub(crate) fn command(name: &str) -> CliResult {
    let name = name.trim_start_matches("examples/").trim_end_matches('/');
    let example = EXAMPLES.iter().find(|example| example.name == name).ok_or_else(|| {
        let hint = plan::did_you_mean(name, EXAMPLES.iter().map(|example| example.name));
        usage(format!("there is no example `{name}`; {}", hint.as_deref().unwrap_or("see `assize list examples`")))
    })?;
    example.write()?;
    println!("wrote {name}/: {}", example.about);
    for used in EXAMPLES.iter().filter(|other| example.mentions(&format!("../{}/", other.name))) {
        if !Path::new(used.name).exists() {
            used.write()?;
            println!("wrote {}/, which it uses", used.name);
        }
    }
    if example.mentions("../../crates/") {
        println!("it uses the crates of assize: cargo needs their sources in ./assize, or a link to them");
    }
    let lines = example.texts().flat_map(str::lines);
    let commands = lines.filter_map(|line| line.strip_prefix("#     ")).filter(|line| line.starts_with("assize "));
    commands.for_each(|command| println!("  {}", in_copy(command)));
    Ok(Exit::Success)
}

impl Example {
    fn texts(&self) -> impl Iterator<Item = &'static str> {
        self.files.iter().filter_map(|(_, bytes)| str::from_utf8(bytes).ok())
    }

    fn mentions(&self, part: &str) -> bool {
        self.texts().any(|text| text.contains(part))
    }

    fn write(&self) -> Result<(), CliError> {
        let folder = Path::new(self.name);
        create_folder(folder)?;
        for &(name, bytes) in self.files {
            let file = folder.join(name);
            let parent = file.parent().unwrap_or(folder);
            std::fs::create_dir_all(parent).map_err(|error| unwritable(parent, error))?;
            match str::from_utf8(bytes).map(in_copy) {
                Ok(text) if name == "Cargo.toml" => create(&file, text.replace("../../", "../assize/"))?,
                Ok(text) if name.ends_with(".toml") => SchemaKind::Plan.create(&file, &text)?,
                Ok(text) => create(&file, text)?,
                Err(_) => create(&file, bytes)?,
            }
            if bytes.starts_with(b"#!") {
                let executable = Permissions::from_mode(0o755);
                std::fs::set_permissions(&file, executable).map_err(|error| unwritable(&file, error))?;
            }
        }
        Ok(())
    }
}

/// The commands in the comments of an example are written for the root of the sources.
fn in_copy(text: &str) -> String {
    text.replace("examples/", "")
}
