//! The example plans that are compiled into the binary, so that they run wherever it is installed.

use std::path::Path;

use crate::registry::products;

/// A built-in plan.
#[derive(Clone, Copy, Debug)]
pub struct BuiltIn {
    /// Its name: `raft-kv`.
    pub name: &'static str,
    /// Its text.
    pub text: &'static str,
}

macro_rules! built_in {
    ($($name:literal)+) => {
        /// Every built-in plan.
        pub const PLANS: &[BuiltIn] = &[
            $(BuiltIn { name: $name, text: include_str!(concat!("../../../../plans/", $name, ".toml")) },)+
        ];
    };
}

built_in! {
    "raft-kv"
    "raft-kv-stale-read"
    "raft-kv-lost-write"
    "raft-kv-forgets"
    "raft-kv-transactions"
    "raft-kv-write-skew"
    "raft-kv-queue"
    "raft-kv-lost-element"
    "raft-kv-members"
    "raft-kv-machines"
    "paxos-register"
    "pbft-kv"
    "commit-kv"
    "commit-kv-3pc"
    "commit-kv-blocking"
    "locks"
    "locks-unfenced"
    "ring-kv"
    "ring-kv-stale"
    "gossip"
    "gossip-rumours-only"
    "mapreduce"
    "etcd"
    "etcd-pause"
    "etcd-serializable"
    "etcd-regions"
    "etcd-members"
    "soak"
    "stress"
    "spike"
    "choice"
    "security/etcd-open"
    "security/etcd-hardened"
    "security/redis-open"
    "security/redis-hardened"
    "security/postgres-open"
    "security/postgres-hardened"
    "bench/raft-kv"
    "bench/etcd"
    "bench/etcd-grpc"
}

impl BuiltIn {
    /// The plan's description, taken from its leading comment.
    pub fn about(&self) -> String {
        let comment = self.text.lines().map_while(|line| line.strip_prefix('#'));
        comment.map(str::trim).collect::<Vec<_>>().join(" ")
    }
}

/// The built-in plan that `name` means: `raft-kv`, `raft-kv.toml` or `plans/raft-kv.toml`.
pub fn find(name: &str) -> Option<&'static BuiltIn> {
    let short = name.strip_prefix("plans/").unwrap_or(name);
    let short = short.strip_suffix(".toml").unwrap_or(short);
    PLANS.iter().find(|plan| plan.name == short)
}

/// The name and text of a built-in plan or of a product's plan.
pub fn find_text(name: &str) -> Option<(String, &'static str)> {
    find(name).map(|plan| (format!("{}.toml", plan.name), plan.text)).or_else(|| products::find_plan(name))
}

/// The name and the description of every plan that [`find_text`] knows.
pub fn descriptions() -> Vec<(String, String)> {
    let products = products::PRODUCTS.iter().flat_map(products::Product::plans);
    let plans = PLANS.iter().map(|plan| (plan.name.to_string(), plan)).chain(products);
    plans.map(|(name, plan)| (name, plan.about())).collect()
}

/// Loads the file `name` that the plan `from` refers to, such as its base plan. Looks in the plan's
/// folder, then among the built-in files. Returns the name and text.
///
/// # Errors
/// If the file cannot be read.
pub fn load(from: &str, name: &str) -> Result<(String, String), String> {
    let file = Path::new(from).parent().unwrap_or(Path::new("")).join(name);
    let file_name = file.display().to_string();
    let built_in = || {
        let product_file =
            [&file_name, name].into_iter().find_map(|it| Some((it.to_string(), products::find_file(it)?)));
        product_file
            .or_else(|| find(name).map(|plan| (plan.name.to_string(), plan.text)))
            .or_else(|| products::find_plan(name))
    };
    // A built-in plan has no folder, so a file in the current one must not replace its base.
    let is_built_in = !Path::new(from).exists() && (find_text(from).is_some() || products::find_file(from).is_some());
    if is_built_in && let Some((name, text)) = built_in() {
        return Ok((name, text.to_string()));
    }
    match base::text::read(&file) {
        Ok(text) => Ok((file_name, text)),
        Err(error) => match built_in() {
            Some((name, text)) => Ok((name, text.to_string())),
            None => Err(format!("`{file_name}`: {}", base::io_error::explain(&error))),
        },
    }
}
