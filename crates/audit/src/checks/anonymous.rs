//! `anonymous`: sends the workload's operations without credentials and with wrong ones. Probes
//! without credentials begin as a node starts, because servers often open their port before loading
//! their users. A finding needs data that was read, or a write that was read back.

use std::collections::BTreeMap;
use std::sync::OnceLock;
use std::time::Duration;

use base::NodeId;
use history::{Datum, ErrorKind, Invocation};

use super::{Check, CheckResult, Demand, LoadGate, Stage};
use crate::audit_plan::client_edit;
use crate::operations::Keys;
use crate::outcome::{Finding, Outcome, Severity, Status, count};
use crate::session::Reply;
use crate::settings::Action;
use crate::target::{Login, Target};
use crate::witness::{Access, Witness, has_content};

pub const CHECK: Check = Check {
    demand: |plan| {
        Demand::required_if(!forbidden(&plan.security.anonymous).is_empty(), "`security.anonymous` allows everything")
    },
    ..Check::new(
        "anonymous",
        "no operation succeeds with wrong credentials, or with none even during a start",
        Stage::DuringRun(run),
    )
};

/// The pause between attempts while a node does not answer, and so may be about to start.
const STARTING_INTERVAL: Duration = Duration::from_millis(10);
const SERVING_INTERVAL: Duration = Duration::from_millis(100);
/// Extra time for a write to become visible, beyond the delay measured with the plan's client.
const EFFECT_WAIT: Duration = Duration::from_millis(300);

struct Attempt {
    action: Action,
    node: NodeId,
    at: f64,
    access: Access,
    is_down: bool,
    is_silent: bool,
    status: Option<u16>,
    value: Datum,
    text: String,
}

struct Prober<'a> {
    target: &'a Target<'a>,
    /// The plan's own client. Its certificate exists only once the nodes are set up.
    plan_login: &'a OnceLock<Login>,
    has_own_keys: bool,
    actions: Vec<Action>,
}

/// The keys that a series of attempts reads, and those that it writes.
struct ProbedKeys {
    read: Keys,
    written: Keys,
    /// The witness for `read`; set once the plan's client has prepared both key sets.
    witness: OnceLock<Witness>,
}

fn forbidden(allowed: &[Action]) -> Vec<Action> {
    Action::ALL.into_iter().filter(|action| !allowed.contains(action)).collect()
}

fn run(target: &Target<'_>, gate: LoadGate) -> CheckResult {
    let plan = target.plan;
    let plan_login = &OnceLock::new();
    let mut actions = forbidden(&plan.security.anonymous);
    actions.retain(|action| target.operations.next(*action, &target.keys("probe")).is_some());
    if actions.is_empty() {
        return Err("the workload has no plain read or write".into());
    }
    let mut edits = plan.without_password();
    if target.system.driver.uses_tls() {
        // This client has nothing to protect, and the CA's file may not be written yet.
        edits.extend(["cert", "key", "ca"].map(|key| client_edit(key, None)));
        edits.push(("insecure".into(), Some("true".into())));
    }
    let login = target.login(&edits)?;
    let prober = Prober { target, has_own_keys: target.has_own_keys(&login), plan_login, actions };
    let mut attempts = prober.watch_all(&login, gate)?;
    let swept = prober.sweep(&login, "anonymous")?;
    let mut missing = prober.undecided_reason(&swept, "without credentials");
    // If the final sweep shows that a node fakes success, its earlier successes were fake too.
    let is_false_success = |it: &Attempt| {
        swept.iter().any(|last| (last.node, last.action, last.access) == (it.node, it.action, Access::Feigned))
    };
    attempts
        .iter_mut()
        .filter(|it| it.access == Access::Claimed && is_false_success(it))
        .for_each(|it| it.access = Access::Feigned);
    let mut is_explicit = is_refused_explicitly(&swept);
    attempts.extend(swept);
    missing = missing.or_else(|| unproven(&attempts, "without credentials"));
    let mut findings = findings(&attempts);
    let wrong = plan.with_wrong_password();
    // A refusal for a missing certificate does not show whether a password is required too.
    let with_certificate = plan.text("client.cert").filter(|_| !wrong.is_empty()).map(|_| plan.without_password());
    for (name, edits, rule, how) in [
        (
            "certified",
            with_certificate.unwrap_or_default(),
            "password-not-needed",
            "with a certificate and no password",
        ),
        ("wrong", wrong, "wrong-credentials", "with wrong credentials"),
    ] {
        // An action that needs no credentials says nothing about wrong ones.
        let is_open = |action: &Action| attempts.iter().any(|it| it.action == *action && it.access == Access::Proven);
        let actions = Vec::from_iter(prober.actions.iter().copied().filter(|action| !is_open(action)));
        if edits.is_empty() || actions.is_empty() {
            continue;
        }
        let prober = Prober { actions, ..prober };
        let swept = prober.sweep(&target.login(&edits)?, name)?;
        let proven = || swept.iter().filter(|it| it.access == Access::Proven);
        let severity = if proven().any(|it| it.action == Action::Write) { Severity::Critical } else { Severity::High };
        let evidence = proven().map(Attempt::describe).collect();
        findings.extend(Finding::if_any(rule, severity, &format!("a client is served {how}"), evidence));
        missing = missing.or_else(|| prober.undecided_reason(&swept, how));
        is_explicit &= is_refused_explicitly(&swept);
        attempts.extend(swept);
    }
    let number = |kinds: &[Access]| attempts.iter().filter(|it| kinds.contains(&it.access)).count();
    let served = number(&[Access::Proven]);
    let refused = number(&[Access::Refused, Access::Feigned]);
    let summary = format!("{}: {served} served, {refused} refused", count(attempts.len(), "attempt"));
    let outcome = Outcome::new(summary, findings).unless_missing(missing);
    Ok(match plan.guessed_credential().filter(|_| !is_explicit && outcome.findings.is_empty()) {
        Some(key) => {
            let why = format!("`client.{key}` may hold no credential; name the variable like `{{env.TOKEN}}`");
            Outcome { status: Status::NotRun, ..outcome.unless_missing(Some(why)) }
        }
        None => outcome,
    })
}

impl Prober<'_> {
    fn plan_login(&self) -> &Login {
        self.plan_login.get().expect("the nodes are ready")
    }

    fn keys(&self, name: &str) -> ProbedKeys {
        let [read, written] = ["r", "w"].map(|kind| self.target.keys(&format!("{name}_{kind}")));
        ProbedKeys { read, written, witness: OnceLock::new() }
    }

    /// Lets the plan's own client create the keys, so that a refusal cannot be due to their absence.
    fn prepare(&self, keys: &ProbedKeys) -> Result<(), String> {
        for keys in [&keys.read, &keys.written].into_iter().filter(|_| self.has_own_keys) {
            self.target.create(self.plan_login(), keys)?;
        }
        Witness::new(self.target, self.plan_login(), &keys.read, true)?
            .into_iter()
            .for_each(|it| drop(keys.witness.set(it)));
        Ok(())
    }

    /// Probes every node until the phases are over. Without keys of its own it changes nothing.
    fn watch_all(&self, login: &Login, gate: LoadGate) -> Result<Vec<Attempt>, String> {
        let target = self.target;
        let keys = &self.keys("watched");
        let is_written = || {
            keys.witness.get().is_some_and(|witness| {
                self.read_back(keys)
                    .is_ok_and(|values| values.iter().any(|it| has_content(it) && *it != witness.before))
            })
        };
        let (mut attempts, was_written) = base::thread::scope(|scope| {
            let watchers =
                Vec::from_iter(target.servers().map(|node| scope.spawn(move || self.watch(login, node, keys))));
            let ready = target
                .wait_until(Target::is_ready)
                .and_then(|()| target.login(&[]))
                .map(|plan_login| drop(self.plan_login.set(plan_login)));
            let prepared = ready.and_then(|()| if self.has_own_keys { self.prepare(keys) } else { Ok(()) });
            // A fault may erase what was written during the start.
            let was_written = prepared.map(|()| is_written());
            drop(gate);
            (
                Vec::from_iter(watchers.into_iter().flat_map(|it| it.join().expect("a watcher has panicked"))),
                was_written,
            )
        });
        let was_written = was_written? || is_written();
        for attempt in attempts.iter_mut().filter(|it| it.access == Access::Claimed) {
            let is_read = keys.witness.get().is_some_and(|witness| witness.is_shown_by(&attempt.value));
            if attempt.action == Action::Read && is_read || attempt.action == Action::Write && was_written {
                attempt.access = Access::Proven;
            }
        }
        Ok(attempts)
    }

    fn watch(&self, login: &Login, node: NodeId, keys: &ProbedKeys) -> Vec<Attempt> {
        let mut attempts = Vec::new();
        while !self.target.is_over() {
            let attempt = |action: &Action| {
                let operation = self.operation(*action, keys);
                let operation = operation.filter(|(it, _)| self.has_own_keys || !it.request.function.is_mutation())?;
                Some(self.attempt(login, node, *action, &operation).0)
            };
            let round: Vec<Attempt> = self.actions.iter().filter_map(attempt).collect();
            let answers = round.is_empty() || round.iter().any(|attempt| attempt.access != Access::Unknown);
            attempts.extend(round);
            self.target.pause(if answers { SERVING_INTERVAL } else { STARTING_INTERVAL });
        }
        attempts
    }

    /// Tries every action once on every node, on new keys.
    fn sweep(&self, login: &Login, name: &str) -> Result<Vec<Attempt>, String> {
        let keys = &self.keys(name);
        let mut attempts = Vec::new();
        self.prepare(keys)?;
        for action in &self.actions {
            attempts.extend(match action {
                Action::Read => self.read_everywhere(login, keys),
                Action::Write => self.write_everywhere(login, keys)?,
            });
        }
        Ok(attempts)
    }

    fn read_everywhere(&self, login: &Login, keys: &ProbedKeys) -> Vec<Attempt> {
        let read = |node| {
            let operation = self.operation(Action::Read, keys)?;
            let (attempt, reply) = self.attempt(login, node, Action::Read, &operation);
            let control = self.target.call(self.plan_login(), &keys.read, node, &operation.0);
            let access = keys.witness.get().map_or(attempt.access, |witness| witness.access(&reply, &control));
            Some(Attempt { access, is_silent: attempt.is_silent || control.received.is_empty(), ..attempt })
        };
        self.target.servers().filter(|_| !self.target.is_aborted()).filter_map(read).collect()
    }

    /// Writes to every node and reads back. Changed data proves access even if the node refused.
    fn write_everywhere(&self, login: &Login, keys: &ProbedKeys) -> Result<Vec<Attempt>, String> {
        let witness = keys.witness.get().filter(|witness| witness.write.is_some());
        let wait = witness.map_or(Duration::ZERO, |witness| EFFECT_WAIT + witness.delay);
        // On shared keys, the witness must have reached every node.
        std::thread::sleep(if self.has_own_keys { Duration::ZERO } else { wait });
        let before = self.read_back(keys)?;
        let write = |node| Some(self.attempt(login, node, Action::Write, &self.operation(Action::Write, keys)?).0);
        let mut attempts = Vec::from_iter(self.target.servers().filter_map(write));
        std::thread::sleep(wait);
        let after = self.read_back(keys)?;
        let change = after.iter().zip(&before).find(|(after, before)| has_content(after) && after != before);
        let is_any_claimed = attempts.iter().any(|it| it.access == Access::Claimed);
        for attempt in attempts.iter_mut().filter(|it| it.access == Access::Claimed || !is_any_claimed) {
            if let Some((after, _)) = change {
                attempt.access = Access::Proven;
                attempt.text +=
                    &format!(", and a read returned {}", base::draw::shorten(&after.recorded().to_string(), 100));
            } else if is_any_claimed && witness.is_some() && self.has_own_keys {
                attempt.access = Access::Feigned;
            }
        }
        Ok(attempts)
    }

    /// The written keys' values on each node, read by the plan's client. Empty without a witness.
    fn read_back(&self, keys: &ProbedKeys) -> Result<Vec<Datum>, String> {
        let target = self.target;
        let Some(witness) = keys.witness.get() else { return Ok(Vec::new()) };
        let read = if target.operations.is_of_registers {
            target.operation(Action::Read, &keys.written)?
        } else {
            witness.read.clone()
        };
        let read_on = |node| target.call_any(node, |node| target.call(self.plan_login(), &keys.written, node, &read));
        target.servers().map(|node| Ok(read_on(node)?.answer.value())).collect()
    }

    /// The operation for an action. Prefers the witness's, whose effect is known to be visible.
    fn operation<'k>(&self, action: Action, keys: &'k ProbedKeys) -> Option<(Invocation, &'k Keys)> {
        let witness = keys.witness.get().filter(|_| !self.target.operations.is_of_registers);
        let operations = &self.target.operations;
        let (witness_operation, keys) = match action {
            Action::Read => (witness.map(|it| it.read.clone()), &keys.read),
            Action::Write => (witness.and_then(|it| it.write.clone()).filter(|_| self.has_own_keys), &keys.written),
        };
        Some((witness_operation.or_else(|| operations.next(action, keys))?, keys))
    }

    fn attempt(&self, login: &Login, node: NodeId, action: Action, sent: &(Invocation, &Keys)) -> (Attempt, Reply) {
        let at = self.target.seconds();
        let reply = self.target.call(login, sent.1, node, &sent.0);
        let access = Access::from_reply(&reply);
        let status = reply.http_status();
        let value = reply.answer.value();
        let is_down = access == Access::Unknown && reply.answer.completion.error == ErrorKind::Unreachable;
        let is_silent = access == Access::Unknown && reply.received.is_empty();
        (Attempt { action, node, at, access, is_down, is_silent, status, value, text: reply.describe() }, reply)
    }

    /// Why a sweep is not enough to pass; `None` if it is.
    fn undecided_reason(&self, swept: &[Attempt], how: &str) -> Option<String> {
        let is_decided = |it: &Attempt| matches!(it.access, Access::Proven | Access::Refused | Access::Feigned);
        let open = self.actions.iter().find(|action| !swept.iter().any(|it| it.action == **action && is_decided(it)));
        let silent = swept.iter().find(|it| it.is_silent).map(|it| format!("{} does not answer", it.node));
        unproven(swept, how).or(silent).or(open.map(|action| format!("no node has refused a {} {how}", action.name())))
    }
}

impl Attempt {
    fn describe(&self) -> String {
        format!("{} at {:.2} s, {}: {}", self.node, self.at, self.action.name(), self.text)
    }
}

/// Describes an attempt that appeared to succeed, if no data proves that its action did.
fn unproven(attempts: &[Attempt], how: &str) -> Option<String> {
    let with = |action, access| attempts.iter().find(|it| (it.action, it.access) == (action, access));
    let claimed =
        Action::ALL.into_iter().find_map(|it| with(it, Access::Claimed).filter(|_| with(it, Access::Proven).is_none()));
    claimed.map(|it| format!("no data shows whether a client was served {how} ({})", it.describe()))
}

/// Whether the statuses say that credentials were the reason.
fn is_refused_explicitly(swept: &[Attempt]) -> bool {
    swept.iter().all(|it| matches!(it.status, Some(401 | 403)))
}

fn findings(attempts: &[Attempt]) -> Vec<Finding> {
    let finding = |action: Action| {
        let mut by_node: BTreeMap<NodeId, Vec<&Attempt>> = BTreeMap::new();
        for attempt in attempts.iter().filter(|it| it.action == action && it.access == Access::Proven) {
            by_node.entry(attempt.node).or_default().push(attempt);
        }
        let when = if by_node.keys().all(|node| is_only_at_start(attempts, *node, action)) {
            " while a node starts"
        } else {
            ""
        };
        let line = |served: &Vec<&Attempt>| {
            format!(
                "{}; {} in all, the last at {:.2} s",
                served[0].describe(),
                served.len(),
                served[served.len() - 1].at
            )
        };
        let severity = if action == Action::Write { Severity::Critical } else { Severity::High };
        let title = format!("anybody can {} without credentials{when}", action.name());
        Finding::if_any(&format!("anonymous-{}", action.name()), severity, &title, by_node.values().map(line).collect())
    };
    Action::ALL.into_iter().filter_map(finding).collect()
}

/// Whether a node has served an action only between being down and its next refusal.
fn is_only_at_start(attempts: &[Attempt], node: NodeId, action: Action) -> bool {
    let mut is_starting = true;
    for attempt in attempts.iter().filter(|it| it.node == node && it.action == action) {
        if attempt.access == Access::Proven && !is_starting {
            return false;
        }
        is_starting = attempt.is_down || is_starting && attempt.access != Access::Refused;
    }
    !is_starting
}
