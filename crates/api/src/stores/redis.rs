//! Redis and Valkey. A mark is a snapshot of all keys, which we keep, so the server holds nothing of
//! ours. The script `snapshot.lua` compares digests, and only values that differ are transferred.

mod client;

use std::collections::BTreeMap;
use std::sync::Arc;

use self::client::RedisClient;
use crate::stores::logins::StoreLogin;
use crate::stores::network::{StoreEndpoint, StoreError, StoreFuture, StoreResult};
use crate::stores::store::{FOREIGN_MARK, InspectedServer, KeyChange, KeyStore, Store, StoreMark, StoreProduct};

pub(crate) const PRODUCT: StoreProduct = StoreProduct {
    name: "Redis",
    usual_port: 6379,
    programs: &["redis-server", "valkey-server"],
    probe: b"PING\r\n",
    is_probe_reply: |reply| PING_REPLIES.iter().any(|start| reply.starts_with(start.as_bytes())),
    default_user: "default",
    keywords: &["REDIS", "VALKEY", "REQUIRE", "CACHE", "BROKER"],
    inspect: |endpoint, logins| Box::pin(inspect(endpoint, logins)),
};

const PING_REPLIES: &[&str] = &["+PONG", "-NOAUTH", "-NOPERM", "-DENIED", "-LOADING"];
const DIGEST_BYTES: usize = 40;

/// After this many requests for missing values, the script gets all of them.
const MAX_PARTIAL_ATTEMPTS: usize = 3;

async fn inspect(endpoint: &StoreEndpoint, logins: &[StoreLogin]) -> Result<InspectedServer, String> {
    let (mut client, info) = log_in(endpoint, logins).await?;
    let mut server = InspectedServer::default();
    if info.contains("role:slave") || info.contains("_mode:sentinel") {
        return Ok(server);
    }
    if let Ok([_, folder]) = client.call(&[b"CONFIG", b"GET", b"dir"]).await.as_deref() {
        server.data_folders.push(String::from_utf8_lossy(folder).into_owned().into());
    }
    if info.contains("cluster_enabled:1") {
        server.problems.push("a cluster cannot be restored; use a single server".into());
    } else {
        let product = if info.contains("valkey_version:") { "Valkey" } else { "Redis" };
        let description = format!("{product} in {}", endpoint.service);
        server.stores.push(Box::new(RedisStore { client, description, latest: Arc::default() }));
    }
    Ok(server)
}

/// Returns a session, and the server's `INFO`.
async fn log_in(endpoint: &StoreEndpoint, logins: &[StoreLogin]) -> Result<(RedisClient, String), String> {
    let mut first_error = None;
    for login in logins {
        let mut client = RedisClient::new(endpoint, login);
        match client.call(&[b"INFO"]).await {
            Ok(info) => return Ok((client, String::from_utf8_lossy(&info.concat()).into())),
            Err(error) => first_error = first_error.or(Some(String::from(error))),
        }
    }
    Err(format!("no login works ({}); set `REDIS_PASSWORD` in its environment", first_error.unwrap_or_default()))
}

struct RedisStore {
    client: RedisClient,
    description: String,
    /// The next snapshot shares its unchanged values with this one.
    latest: Arc<RedisSnapshot>,
}

#[derive(Default)]
struct RedisSnapshot {
    /// The keys with their digests and times to live. Only the script reads it.
    index: Vec<u8>,
    /// The results of `DUMP`, by their digests.
    dumps: BTreeMap<Vec<u8>, Arc<[u8]>>,
}

impl RedisStore {
    async fn run_script(&mut self, function: &str, index: &[u8], dumps: &[&[u8]]) -> StoreResult<Vec<Vec<u8>>> {
        let mut command: Vec<&[u8]> =
            vec![b"EVAL", include_bytes!("redis/snapshot.lua"), b"0", function.as_bytes(), index];
        command.extend(dumps);
        match self.client.call(&command).await {
            Err(StoreError::Indefinite(_)) => self.client.call(&command).await,
            result => result,
        }
    }

    async fn save(&mut self) -> StoreResult<RedisSnapshot> {
        let earlier = self.latest.clone();
        let mut reply = self.run_script("save", &earlier.index, &[]).await?.into_iter();
        let mut next = || reply.next().ok_or_else(StoreError::malformed_reply);
        let mut snapshot = RedisSnapshot { index: next()?, dumps: BTreeMap::new() };
        for digest in next()?.chunks(DIGEST_BYTES) {
            let dump = match earlier.dumps.get(digest) {
                Some(dump) => dump.clone(),
                None => next()?.into(),
            };
            snapshot.dumps.insert(digest.to_vec(), dump);
        }
        Ok(snapshot)
    }

    async fn restore_snapshot(&mut self, snapshot: &RedisSnapshot) -> StoreResult<()> {
        let mut dumps: Vec<&[u8]> = Vec::new();
        for _ in 0..MAX_PARTIAL_ATTEMPTS {
            let missing = self.run_script("restore", &snapshot.index, &dumps).await?;
            if missing.is_empty() {
                return Ok(());
            }
            dumps.extend(missing.iter().filter_map(|digest| snapshot.dumps.get(digest)).map(|dump| &**dump));
        }
        dumps = snapshot.dumps.values().map(|dump| &**dump).collect();
        self.run_script("restore", &snapshot.index, &dumps).await.map(drop)
    }
}

impl Store for RedisStore {
    fn description(&self) -> String {
        self.description.clone()
    }

    /// A first snapshot shows that scripts are allowed, and that the data is within the limits.
    fn install(&mut self) -> StoreFuture<'_, ()> {
        Box::pin(async move { self.mark().await.map(drop) })
    }

    fn mark(&mut self) -> StoreFuture<'_, StoreMark> {
        Box::pin(async move {
            self.latest = Arc::new(self.save().await?);
            Ok(self.latest.clone() as StoreMark)
        })
    }

    fn restore<'a>(&'a mut self, mark: &'a StoreMark) -> StoreFuture<'a, ()> {
        Box::pin(async move { Ok(self.restore_snapshot(mark.downcast_ref().ok_or(FOREIGN_MARK)?).await?) })
    }

    fn as_keys(&mut self) -> Option<&mut dyn KeyStore> {
        Some(self)
    }
}

impl KeyStore for RedisStore {
    fn empty_mark(&self) -> StoreMark {
        Arc::new(RedisSnapshot::default())
    }

    fn changes<'a>(&'a mut self, since: &'a StoreMark) -> StoreFuture<'a, Vec<KeyChange>> {
        Box::pin(async move {
            let snapshot: &RedisSnapshot = since.downcast_ref().ok_or(FOREIGN_MARK)?;
            let reply = self.run_script("compare", &snapshot.index, &[]).await?;
            let change = |[key, expires, json]: &[Vec<u8>; 3]| KeyChange {
                key: with_escaped_bytes(key, r"\x"),
                expires: !expires.is_empty(),
                value: serde_json::from_str(&with_escaped_bytes(json, r"\\x")).ok(),
            };
            Ok(reply.as_chunks().0.iter().map(change).collect())
        })
    }
}

/// The strings of Redis are bytes. Each that is not UTF-8 becomes `prefix` and two digits, so no two look equal.
fn with_escaped_bytes(bytes: &[u8], prefix: &str) -> String {
    let mut text = String::new();
    for chunk in bytes.utf8_chunks() {
        text += chunk.valid();
        for byte in chunk.invalid() {
            text += prefix;
            text += &hex::encode([*byte]);
        }
    }
    text
}
