//! Maelstrom's built-in services, which nodes may call: three key-value stores with different
//! consistency, and a timestamp oracle.

use std::collections::BTreeMap;

use base::Rng;
use serde_json::json;

use super::body::MessageBody;

/// A built-in service.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Service {
    /// A linearizable store.
    LinKv,
    /// A sequentially consistent store.
    SeqKv,
    /// A last-write-wins store with two replicas.
    LwwKv,
    /// A linearizable timestamp oracle.
    LinTso,
}

const NAMES: [(&str, Service); 4] =
    [("lin-kv", Service::LinKv), ("seq-kv", Service::SeqKv), ("lww-kv", Service::LwwKv), ("lin-tso", Service::LinTso)];

impl Service {
    pub(super) fn find(name: &str) -> Option<Service> {
        NAMES.iter().find(|(service_name, _)| *service_name == name).map(|(_, service)| *service)
    }

    pub(super) fn name(self) -> &'static str {
        NAMES.iter().find(|(_, service)| *service == self).map_or("", |(name, _)| name)
    }
}

/// How many states back a sequentially consistent read may see.
const MAX_STALE_STATES: u64 = 32;

/// The state of all services. Keys and values are JSON texts.
pub(super) struct Services {
    rng: Rng,
    linear: BTreeMap<String, String>,
    /// By key: its versions, each with the number of the state that introduced it, oldest first.
    sequential: BTreeMap<String, Vec<(u64, String)>>,
    state: u64,
    /// By client, the latest state that it has seen.
    seen: BTreeMap<String, u64>,
    /// The replicas of `lww-kv`.
    replicas: [LwwReplica; 2],
    timestamp: u64,
}

/// A replica that keeps the later of two writes, by a Lamport clock.
#[derive(Default)]
struct LwwReplica {
    clock: u64,
    values: BTreeMap<String, (u64, String)>,
    /// Keys written here since the other replica last merged from this one.
    dirty: Vec<String>,
}

impl LwwReplica {
    fn merge_from(&mut self, other: &mut LwwReplica) {
        self.clock = self.clock.max(other.clock);
        for key in other.dirty.drain(..) {
            let theirs = &other.values[&key];
            if self.values.get(&key).is_none_or(|(local_clock, _)| *local_clock < theirs.0) {
                self.values.insert(key, theirs.clone());
            }
        }
    }
}

/// A request to a store.
enum StoreRequest<'a> {
    Read,
    Write(&'a str),
    Cas { from: &'a str, to: &'a str, create: bool },
}

/// What a successful request does: it returns a value, or writes one.
enum StoreEffect {
    Found(String),
    Write(String),
}

/// Maelstrom's error code, and a text.
type ServiceError = (u32, String);

impl StoreRequest<'_> {
    /// Evaluates the request against the key's current value.
    fn evaluate(&self, key: &str, current: Option<&String>) -> Result<StoreEffect, ServiceError> {
        let missing = || (20, format!("key {key} does not exist"));
        match (self, current) {
            (StoreRequest::Read, current) => current.cloned().map(StoreEffect::Found).ok_or_else(missing),
            (StoreRequest::Write(value), _) => Ok(StoreEffect::Write(value.to_string())),
            (StoreRequest::Cas { to, create: true, .. }, None) => Ok(StoreEffect::Write(to.to_string())),
            (StoreRequest::Cas { .. }, None) => Err(missing()),
            (StoreRequest::Cas { from, to, .. }, Some(current)) if current == from => {
                Ok(StoreEffect::Write(to.to_string()))
            }
            (StoreRequest::Cas { from, .. }, Some(current)) => {
                Err((22, format!("expected {from}, but key {key} has {current}")))
            }
        }
    }
}

impl Services {
    pub(super) fn new(rng: Rng) -> Services {
        Services {
            rng,
            linear: BTreeMap::new(),
            sequential: BTreeMap::new(),
            state: 0,
            seen: BTreeMap::new(),
            replicas: Default::default(),
            timestamp: 0,
        }
    }

    /// Handles a request, and returns the body of the reply.
    pub(super) fn answer(&mut self, service: Service, caller: &str, request: &MessageBody) -> MessageBody {
        let kind = request.value["type"].as_str().unwrap_or_default();
        let fields = request.fields();
        let field = |name: &str| fields.get(name).map_or("null", |value| value.get());
        let outcome = match (service, kind) {
            (Service::LinTso, "ts") => {
                self.timestamp += 1;
                Ok(format!(r#""type":"ts_ok","ts":{}"#, self.timestamp - 1))
            }
            (Service::LinTso, _) => Err((10, format!("lin-tso does not know `{kind}`"))),
            _ => self.store(service, caller, kind, &field),
        };
        let reply =
            outcome.unwrap_or_else(|(code, text)| format!(r#""type":"error","code":{code},"text":{}"#, json!(text)));
        let reply = format!(r#"{{{reply},"in_reply_to":{}}}"#, field("msg_id"));
        MessageBody::parse(&reply).expect("it is made of JSON that was parsed")
    }

    /// Handles a request to a store, and returns the fields of the reply.
    fn store<'a>(
        &mut self,
        service: Service,
        caller: &str,
        kind: &str,
        field: &dyn Fn(&str) -> &'a str,
    ) -> Result<String, ServiceError> {
        let request = match kind {
            "read" => StoreRequest::Read,
            "write" => StoreRequest::Write(field("value")),
            "cas" => {
                let create = !matches!(field("create_if_not_exists"), "null" | "false") && service != Service::LwwKv;
                StoreRequest::Cas { from: field("from"), to: field("to"), create }
            }
            _ => return Err((10, format!("{} does not know `{kind}`", service.name()))),
        };
        let key = field("key").to_string();
        let found = match service {
            Service::SeqKv => self.sequential(caller, &key, &request)?,
            Service::LwwKv => self.last_wins(&key, &request)?,
            _ => match request.evaluate(&key, self.linear.get(&key))? {
                StoreEffect::Found(found) => Some(found),
                StoreEffect::Write(new) => {
                    self.linear.insert(key, new);
                    None
                }
            },
        };
        Ok(match found {
            Some(value) => format!(r#""type":"read_ok","value":{value}"#),
            None => format!(r#""type":"{kind}_ok""#),
        })
    }

    /// Serves `seq-kv`. A request without effect (which includes writing the current value) may see
    /// any state since the client's last. A change applies to the newest state.
    fn sequential(
        &mut self,
        caller: &str,
        key: &str,
        request: &StoreRequest<'_>,
    ) -> Result<Option<String>, ServiceError> {
        let seen = self.seen.get(caller).copied().unwrap_or(0).max(self.state.saturating_sub(MAX_STALE_STATES - 1));
        let read_state = self.rng.within(seen..=self.state);
        let versions = self.sequential.entry(key.to_string()).or_default();
        let visible_value = versions.iter().rev().find(|(since, _)| *since <= read_state).map(|(_, value)| value);
        let outcome = request.evaluate(key, visible_value);
        let changes = matches!(&outcome, Ok(StoreEffect::Write(new)) if Some(new) != visible_value);
        if !changes {
            self.seen.insert(caller.to_string(), read_state);
            return outcome.map(|effect| if let StoreEffect::Found(found) = effect { Some(found) } else { None });
        }
        self.seen.insert(caller.to_string(), self.state);
        let StoreEffect::Write(new) = request.evaluate(key, versions.last().map(|(_, value)| value))? else {
            return Ok(None);
        };
        self.state += 1;
        self.seen.insert(caller.to_string(), self.state);
        versions.push((self.state, new));
        // Drop the versions that no read can see any more.
        let oldest = self.state.saturating_sub(MAX_STALE_STATES);
        let expired_count = versions.iter().rposition(|(since, _)| *since <= oldest).unwrap_or(0);
        versions.drain(..expired_count);
        Ok(None)
    }

    /// Serves `lww-kv`: merges one random replica into another, then a random replica answers.
    fn last_wins(&mut self, key: &str, request: &StoreRequest<'_>) -> Result<Option<String>, ServiceError> {
        let [from, to, chosen] = [0; 3].map(|_| self.rng.below(2) as usize);
        if let Ok([from, to]) = self.replicas.get_disjoint_mut([from, to]) {
            to.merge_from(from);
        }
        let replica = &mut self.replicas[chosen];
        match request.evaluate(key, replica.values.get(key).map(|(_, value)| value))? {
            StoreEffect::Found(found) => Ok(Some(found)),
            StoreEffect::Write(new) => {
                replica.clock += 1;
                replica.values.insert(key.to_string(), (replica.clock, new));
                replica.dirty.push(key.to_string());
                Ok(None)
            }
        }
    }
}
