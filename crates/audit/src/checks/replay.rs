//! `replay` and `forgery`: sends the run's own write again, or altered, and reads whether the data
//! has changed. The reply does not decide: a server may repeat its first answer and do nothing.
//!
//! An HTTP request is resent as a proxy or a log would have it, inside a new TLS session. Other
//! protocols tie a request to its login, so their connection is resent as the network carried it.

use std::time::{Duration, Instant};

use base::NodeId;
use history::{Datum, Invocation};

use super::{Check, CheckResult, Demand, Stage};
use crate::bytes;
use crate::operations::Keys;
use crate::outcome::{Finding, Outcome, Severity, count};
use crate::session::Route;
use crate::settings::Action;
use crate::target::{Login, Target};

pub const REPLAY: Check = Check {
    demand: |plan| Demand::required_if(plan.security.replay, "the plan does not set `security.replay`"),
    ..Check::new("replay", "a request that is sent again has no effect, on any node", Stage::AfterLoad(replay))
};

pub const FORGERY: Check = Check {
    demand: |plan| Demand::required_if(plan.security.forgery, "the plan does not set `security.forgery`"),
    ..Check::new("forgery", "a request that is altered after signing has no effect", Stage::AfterLoad(forgery))
};

/// How long an effect may take to show.
const EFFECT_WAIT: Duration = Duration::from_millis(300);
/// The maximum number of tries to get a usable write.
const MAX_WRITE_TRIES: usize = 10;
const MAX_READS_UNTIL_STABLE: usize = 10;

struct Experiment<'a> {
    target: &'a Target<'a>,
    login: Login,
    keys: Keys,
    /// The node that has taken the last write.
    writer: NodeId,
}

fn replay(target: &Target<'_>) -> CheckResult {
    let mut experiment = Experiment::new(target, "replay")?;
    let mut evidence = Vec::new();
    for node in target.servers() {
        let (write, recorded) = experiment.record_write()?;
        let first = experiment.writer;
        // Otherwise a register would already hold what the replay writes.
        experiment.write_visibly()?;
        let route = target.route(Some(&experiment.login).filter(|_| experiment.is_http()), node);
        let effect = experiment.effect_of(&recorded, &route)?;
        evidence.extend(
            effect
                .map(|effect| format!("{} was done by {first}, and sent again to {node}: {effect}", describe(&write))),
        );
    }
    let finding = Finding::if_any("replay", Severity::High, "a request takes effect twice", evidence);
    Ok(Outcome::new(format!("a write was sent again to {}", count(target.servers().count(), "node")), finding))
}

fn forgery(target: &Target<'_>) -> CheckResult {
    if target.plan.client_kind() != "http" {
        return Err("only requests of `client.kind = \"http\"` are signed".into());
    }
    let mut experiment = Experiment::new(target, "forgery")?;
    let mut evidence = Vec::new();
    for node in target.servers() {
        experiment.write_visibly()?;
        let (signed, other, forged) = experiment.forge(node)?;
        let effect = experiment.effect_of(&forged, &target.route(Some(&experiment.login), node))?;
        let what = format!("{node} got {} with the headers of {}", describe(&other), describe(&signed));
        evidence.extend(effect.map(|effect| format!("{what}: {effect}")));
    }
    let finding = Finding::if_any("forgery", Severity::Critical, "an altered request takes effect", evidence);
    Ok(Outcome::new(format!("an altered write was sent to {}", count(target.servers().count(), "node")), finding))
}

/// The path and body of `altered` with the headers of `signed`; `None` if that changes nothing.
pub fn splice_requests(signed: &[u8], altered: &[u8]) -> Option<Vec<u8>> {
    let (head, body) = bytes::split_http(signed)?;
    let (other_head, other_body) = bytes::split_http(altered)?;
    let is_from_altered = |(index, line): &(usize, &str)| *index == 0 || line.starts_with("Content-Length:");
    let lines = other_head
        .lines()
        .enumerate()
        .filter(is_from_altered)
        .chain(head.lines().enumerate().filter(|it| !is_from_altered(it)));
    let forged: String = lines.map(|(_, line)| format!("{line}\r\n")).collect();
    (body != other_body || head.lines().next() != other_head.lines().next())
        .then(|| [forged.as_bytes(), other_body].concat())
}

fn describe(write: &Invocation) -> String {
    format!("`{} {}`", write.request.function, write.value().recorded())
}

impl<'a> Experiment<'a> {
    fn new(target: &'a Target<'a>, name: &str) -> Result<Experiment<'a>, String> {
        let login = target.login(&[])?;
        let keys = target.keys(name);
        target.create(&login, &keys)?;
        Ok(Experiment { target, login, keys, writer: NodeId(0) })
    }

    fn is_http(&self) -> bool {
        matches!(self.target.plan.client_kind(), "http" | "etcd")
    }

    /// Performs a write. Returns the operation and its bytes.
    fn record_write(&mut self) -> Result<(Invocation, Vec<u8>), String> {
        let write = self.target.operation(Action::Write, &self.keys)?;
        let mut recorded = Vec::new();
        let reply = self.target.call_any(self.writer, |node| {
            let mut session = self.target.session(&self.login, &self.keys, node);
            let reply = session.call(&write, self.target.timeout);
            recorded =
                if self.is_http() { reply.sent.last().cloned() } else { session.connection.map(|it| it.on_wire) }
                    .unwrap_or_default();
            reply
        })?;
        self.writer = reply.node;
        Ok((write, recorded))
    }

    /// Performs a write that reads can observe. Without one, unchanged data would prove nothing.
    fn write_visibly(&mut self) -> Result<(), String> {
        let before = self.stable_state()?;
        for _ in 0..MAX_WRITE_TRIES {
            self.record_write()?;
            if self.changed_state(&before)?.is_some() {
                return Ok(());
            }
        }
        Err("the workload's reads do not show the effect of a write".into())
    }

    /// Returns two writes, and the second's request with the first's headers. Neither is ever sent
    /// unmodified, so the nonce is unused.
    fn forge(&self, node: NodeId) -> Result<(Invocation, Invocation, Vec<u8>), String> {
        let (signed, original) = self.unsent_write(node)?;
        for _ in 0..MAX_WRITE_TRIES {
            let (other, altered) = self.unsent_write(node)?;
            if let Some(forged) = splice_requests(&original, &altered) {
                return Ok((signed, other, forged));
            }
        }
        Err("all writes of the workload are the same request".into())
    }

    fn unsent_write(&self, node: NodeId) -> Result<(Invocation, Vec<u8>), String> {
        let write = self.target.operation(Action::Write, &self.keys)?;
        let request = self.target.session(&self.login, &self.keys, node).interrupt(&write, self.target.timeout, 0);
        Ok((write, request.ok_or("the client has no request for a write")?.0))
    }

    /// Sends bytes, and describes how the data has changed.
    fn effect_of(&self, request: &[u8], route: &Route) -> Result<Option<String>, String> {
        let before = self.stable_state()?;
        let deadline = Instant::now() + self.target.timeout;
        let mut connection =
            route.connect(deadline).map_err(|error| format!("{} cannot be reached: {error}", route.node))?;
        let reply = connection.exchange(request, deadline);
        let answer = bytes::show(reply.split(|byte| *byte == b'\r').next().unwrap_or_default());
        let [before, after] = match self.changed_state(&before)? {
            Some(after) => [before, after].map(|state| base::draw::shorten(&state.recorded().to_string(), 100)),
            None => return Ok(None),
        };
        Ok(Some(format!("it answered `{answer}`, and the data changed from {before} to {after}")))
    }

    fn state(&self) -> Result<Datum, String> {
        self.target.state(&self.login, &self.keys, self.writer)
    }

    /// Reads until two answers agree: a queue is then drained, and a replica has caught up.
    fn stable_state(&self) -> Result<Datum, String> {
        let mut state = self.state()?;
        for _ in 0..MAX_READS_UNTIL_STABLE {
            std::thread::sleep(EFFECT_WAIT / 6);
            if std::mem::replace(&mut state, self.state()?) == state {
                return Ok(state);
            }
        }
        Err("the data keeps changing without a write".into())
    }

    fn changed_state(&self, before: &Datum) -> Result<Option<Datum>, String> {
        for wait in [Duration::ZERO, EFFECT_WAIT] {
            std::thread::sleep(wait);
            if let Some(state) = Some(self.state()?).filter(|state| state != before) {
                return Ok(Some(state));
            }
        }
        Ok(None)
    }
}
