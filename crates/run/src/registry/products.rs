//! The real products that are compiled into the binary. Each is a folder of `plans/products/`: `plan.toml`
//! has its safest setting, every other plan is a variant of it, and further files are named by the
//! plans.

use crate::registry::plans::BuiltIn;

/// Marks the name of a product's file, which is not on the disk: `built-in:nats/plan.toml`.
const SCHEME: &str = "built-in:";

/// The file of a product's main plan.
pub const MAIN_PLAN: &str = "plan.toml";

/// One product.
#[derive(Clone, Copy, Debug)]
pub struct Product {
    /// The name of its folder, and of its main plan.
    pub name: &'static str,
    /// The files of its folder by their names.
    pub files: &'static [BuiltIn],
}

macro_rules! products {
    ($($name:literal: $($file:literal)+;)+) => {
        /// Every product.
        pub const PRODUCTS: &[Product] = &[$(Product {
            name: $name,
            files: &[$(BuiltIn { name: $file, text: include_str!(concat!("../../../../plans/products/", $name, "/", $file)) },)+],
        },)+];
    };
}

products! {
    "redis-sentinel": "plan.toml" "async.toml" "dirty-reads.toml" "no-persistence.toml" "everysec.toml";
    "redis-cluster": "plan.toml" "async.toml";
    "postgres": "plan.toml" "repeatable-read.toml" "read-committed.toml" "async-commit.toml" "standby.toml";
    "patroni": "plan.toml" "async.toml";
    "mariadb": "plan.toml" "repeatable-read.toml" "no-flush.toml" "client.py";
    "galera": "plan.toml" "lost-update.toml" "stale-reads.toml" "client.py";
    "zookeeper": "plan.toml" "stale-reads.toml" "no-sync.toml" "members.toml" "client.py";
    "nats": "plan.toml" "power-cut.toml" "direct-get.toml" "client.py" "replica.py";
    "rabbitmq": "plan.toml" "mirrored.toml" "no-confirms.toml" "client.py";
    "kafka": "plan.toml" "acks-1.toml" "last-replica.toml" "late-end-txn.toml" "load.toml"
        "build.sh" "Client.java" "InSync.java" "Training.java";
    "mongodb": "plan.toml" "w1.toml" "stale-reads.toml" "client.py" "replace_member.py";
    "consul": "plan.toml" "stale-reads.toml";
    "s3": "plan.toml";
    "minio": "plan.toml" "conditional-writes.toml" "node-failures.toml";
    "spark": "plan.toml" "side-effects.toml" "job.py";
    "moosefs": "plan.toml" "one-copy.toml" "cached.toml";
}

impl Product {
    /// The product of this name.
    pub fn find(name: &str) -> Option<&'static Product> {
        PRODUCTS.iter().find(|product| product.name == name)
    }

    /// Its plans, by the names under which they run: `nats`, `nats-power-cut`.
    pub fn plans(&self) -> impl Iterator<Item = (String, &'static BuiltIn)> {
        self.files.iter().filter_map(|file| match file.name {
            MAIN_PLAN => Some((self.name.to_string(), file)),
            other => Some((format!("{}-{}", self.name, other.strip_suffix(".toml")?), file)),
        })
    }
}

/// The source name and the text of the product's plan that runs under this name.
pub fn find_plan(name: &str) -> Option<(String, &'static str)> {
    PRODUCTS.iter().find_map(|product| {
        let (_, file) = product.plans().find(|(plan, _)| plan == name)?;
        Some((format!("{SCHEME}{}/{}", product.name, file.name), file.text))
    })
}

/// The text of a product's file, by its source name.
pub(crate) fn find_file(source: &str) -> Option<&'static str> {
    let (product, name) = source.strip_prefix(SCHEME)?.split_once('/')?;
    Product::find(product)?.files.iter().find(|file| file.name == name).map(|file| file.text)
}
