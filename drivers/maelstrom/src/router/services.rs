//! The services that nodes may ask: stores of different strength, and a source of timestamps.

use std::collections::BTreeMap;

use base::Rng;
use serde_json::json;

use super::body::Body;

/// Which service.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Service {
    /// A linearizable store.
    LinKv,
    /// A sequentially consistent one.
    SeqKv,
    /// One whose replicas forget writes: the last one wins.
    LwwKv,
    /// Numbers that only grow.
    LinTso,
}

const NAMES: [(&str, Service); 4] =
    [("lin-kv", Service::LinKv), ("seq-kv", Service::SeqKv), ("lww-kv", Service::LwwKv), ("lin-tso", Service::LinTso)];

impl Service {
    pub(super) fn find(name: &str) -> Option<Service> {
        NAMES.iter().find(|(known, _)| *known == name).map(|(_, service)| *service)
    }

    pub(super) fn name(self) -> &'static str {
        NAMES.iter().find(|(_, service)| *service == self).map_or("", |(name, _)| name)
    }
}

/// How many states back a sequentially consistent read may see.
const STATES: u64 = 32;

/// All of them. Keys and values are JSON texts.
pub(super) struct Services {
    rng: Rng,
    linear: BTreeMap<String, String>,
    /// By key: the values that it had, and from which state on. The last one holds.
    sequential: BTreeMap<String, Vec<(u64, String)>>,
    state: u64,
    /// By client, the latest state that it has seen.
    seen: BTreeMap<String, u64>,
    /// Two replicas: by key, when it was written and what.
    replicas: [Replica; 2],
    timestamp: u64,
}

/// A replica that takes the later of two writes, by a clock that counts what it has seen.
#[derive(Default)]
struct Replica {
    clock: u64,
    values: BTreeMap<String, (u64, String)>,
    /// Keys written here since the other replica last learned from this one.
    unshared: Vec<String>,
}

impl Replica {
    fn learn(&mut self, other: &mut Replica) {
        self.clock = self.clock.max(other.clock);
        for key in other.unshared.drain(..) {
            let theirs = &other.values[&key];
            if self.values.get(&key).is_none_or(|(known, _)| *known < theirs.0) {
                self.values.insert(key, theirs.clone());
            }
        }
    }
}

/// What a store is asked.
enum Wish<'a> {
    Read,
    Write(&'a str),
    Cas { from: &'a str, to: &'a str, create: bool },
}

/// A refusal: its number and why.
type Refusal = (u32, String);

impl Wish<'_> {
    /// What comes of it where the key holds this: an answer, or the new value.
    fn weigh(&self, key: &str, found: Option<&String>) -> Result<Result<String, String>, Refusal> {
        let missing = || (20, format!("key {key} does not exist"));
        match (self, found) {
            (Wish::Read, found) => found.cloned().map(Ok).ok_or_else(missing),
            (Wish::Write(value), _) => Ok(Err(value.to_string())),
            (Wish::Cas { to, create: true, .. }, None) => Ok(Err(to.to_string())),
            (Wish::Cas { .. }, None) => Err(missing()),
            (Wish::Cas { from, to, .. }, Some(found)) if found == from => Ok(Err(to.to_string())),
            (Wish::Cas { from, .. }, Some(found)) => Err((22, format!("expected {from}, but key {key} has {found}"))),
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

    /// The body of the reply.
    pub(super) fn answer(&mut self, service: Service, asker: &str, request: &Body) -> Body {
        let kind = request.value["type"].as_str().unwrap_or_default();
        let fields = request.fields();
        let field = |name: &str| fields.get(name).map_or("null", |value| value.get());
        let outcome = match (service, kind) {
            (Service::LinTso, "ts") => {
                self.timestamp += 1;
                Ok(format!(r#""type":"ts_ok","ts":{}"#, self.timestamp - 1))
            }
            (Service::LinTso, _) => Err((10, format!("lin-tso does not know `{kind}`"))),
            _ => self.store(service, asker, kind, &field),
        };
        let reply =
            outcome.unwrap_or_else(|(code, text)| format!(r#""type":"error","code":{code},"text":{}"#, json!(text)));
        let reply = format!(r#"{{{reply},"in_reply_to":{}}}"#, field("msg_id"));
        Body::parse(&reply).expect("it is made of JSON that was parsed")
    }

    /// The fields of a store's reply.
    fn store<'a>(
        &mut self,
        service: Service,
        asker: &str,
        kind: &str,
        field: &dyn Fn(&str) -> &'a str,
    ) -> Result<String, Refusal> {
        let wish = match kind {
            "read" => Wish::Read,
            "write" => Wish::Write(field("value")),
            "cas" => {
                let create = !matches!(field("create_if_not_exists"), "null" | "false") && service != Service::LwwKv;
                Wish::Cas { from: field("from"), to: field("to"), create }
            }
            _ => return Err((10, format!("{} does not know `{kind}`", service.name()))),
        };
        let key = field("key").to_string();
        let found = match service {
            Service::SeqKv => self.sequential(asker, &key, &wish)?,
            Service::LwwKv => self.last_wins(&key, &wish)?,
            _ => match wish.weigh(&key, self.linear.get(&key))? {
                Ok(found) => Some(found),
                Err(new) => {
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

    /// What changes nothing may see any state that its client has not left behind, also a write of
    /// what is there; a change needs the newest.
    fn sequential(&mut self, asker: &str, key: &str, wish: &Wish<'_>) -> Result<Option<String>, Refusal> {
        let seen = self.seen.get(asker).copied().unwrap_or(0).max(self.state.saturating_sub(STATES - 1));
        let at = self.rng.within(seen..=self.state);
        let versions = self.sequential.entry(key.to_string()).or_default();
        let then = versions.iter().rev().find(|(since, _)| *since <= at).map(|(_, value)| value);
        let outcome = wish.weigh(key, then);
        let changes = matches!(&outcome, Ok(Err(new)) if Some(new) != then);
        if !changes {
            self.seen.insert(asker.to_string(), at);
            return outcome.map(Result::ok);
        }
        self.seen.insert(asker.to_string(), self.state);
        let Err(new) = wish.weigh(key, versions.last().map(|(_, value)| value))? else { return Ok(None) };
        self.state += 1;
        self.seen.insert(asker.to_string(), self.state);
        versions.push((self.state, new));
        // Older ones cannot be seen any more.
        let oldest = self.state.saturating_sub(STATES);
        let gone = versions.iter().rposition(|(since, _)| *since <= oldest).unwrap_or(0);
        versions.drain(..gone);
        Ok(None)
    }

    /// One of two replicas answers, which now and then learn from each other.
    fn last_wins(&mut self, key: &str, wish: &Wish<'_>) -> Result<Option<String>, Refusal> {
        let [from, to, asked] = [0; 3].map(|_| self.rng.below(2) as usize);
        if let Ok([from, to]) = self.replicas.get_disjoint_mut([from, to]) {
            to.learn(from);
        }
        let replica = &mut self.replicas[asked];
        match wish.weigh(key, replica.values.get(key).map(|(_, value)| value))? {
            Ok(found) => Ok(Some(found)),
            Err(new) => {
                replica.clock += 1;
                replica.values.insert(key.to_string(), (replica.clock, new));
                replica.unshared.push(key.to_string());
                Ok(None)
            }
        }
    }
}
