//! `anonymous`: sends the workload's operations without credentials, from the moment that a node
//! starts: servers often open their port before they have loaded their users.

use std::collections::BTreeMap;
use std::time::Duration;

use base::NodeId;
use history::ErrorKind;
use plan::secret::is_secret_name;

use super::{Check, CheckResult, Demand, LoadGate, Stage};
use crate::operations::Keys;
use crate::outcome::{Finding, Outcome, Severity, count};
use crate::settings::Action;
use crate::target::{Login, Target};

pub const CHECK: Check = Check {
    demand: |plan| {
        Demand::required_if(!forbidden(&plan.security.anonymous).is_empty(), "`security.anonymous` allows everything")
    },
    ..Check::new("anonymous", "no operation succeeds without credentials, even during a start", Stage::DuringRun(run))
};

/// The pause between attempts while a node does not answer, and so may be about to start.
const STARTING_INTERVAL: Duration = Duration::from_millis(10);
const SERVING_INTERVAL: Duration = Duration::from_millis(100);

struct Attempt {
    action: Action,
    node: NodeId,
    at: f64,
    /// Whether the cluster was still starting.
    is_early: bool,
    is_served: bool,
    is_refused: bool,
    is_down: bool,
    text: String,
}

struct Prober<'a> {
    target: &'a Target<'a>,
    keys: Keys,
    actions: Vec<Action>,
}

fn forbidden(allowed: &[Action]) -> Vec<Action> {
    Action::ALL.into_iter().filter(|action| !allowed.contains(action)).collect()
}

fn run(target: &Target<'_>, gate: LoadGate) -> CheckResult {
    let mut edits = target.plan.without_password();
    if target.system.driver.uses_tls() {
        // This client has nothing to protect, and the CA's file may not be written yet.
        edits.extend([("cert", None), ("key", None), ("ca", None), ("insecure", Some("true".into()))]);
    }
    let (login, keys) = (target.login(&edits)?, target.keys("anonymous"));
    let mut actions = forbidden(&target.plan.security.anonymous);
    actions.retain(|action| target.operations.next(*action, &keys).is_some());
    if actions.is_empty() {
        return Err("the workload has no plain read or write".into());
    }
    let (prober, has_own_keys) = (&Prober { target, keys, actions }, target.has_own_keys(&login));
    let (mut attempts, own) = std::thread::scope(|scope| {
        let login = &login;
        let watchers: Vec<_> =
            target.servers().map(|node| scope.spawn(move || prober.watch(login, node, has_own_keys))).collect();
        let own = prober.prepare(has_own_keys);
        drop(gate);
        (
            watchers
                .into_iter()
                .flat_map(|watcher| watcher.join().expect("a watcher has panicked"))
                .collect::<Vec<_>>(),
            own,
        )
    });
    own?;
    attempts.extend(prober.sweep(&login));
    let mut findings = findings(&attempts);
    if findings.is_empty() {
        findings.extend(prober.with_certificate_only()?);
    }
    let never_answered = |action: &&Action| {
        !attempts.iter().any(|it| it.action == **action && (it.is_served || it.is_refused && !it.is_early))
    };
    let missing =
        prober.actions.iter().find(never_answered).map(|action| format!("no node has answered a {}", action.name()));
    let (served, refused) = (attempts.iter().filter(|it| it.is_served), attempts.iter().filter(|it| it.is_refused));
    let summary =
        format!("{}: {} served, {} refused", count(attempts.len(), "attempt"), served.count(), refused.count());
    Ok(Outcome::new(summary, findings).unless_missing(missing))
}

impl Prober<'_> {
    /// Lets the plan's own client create the keys, so that a refusal cannot be due to their absence.
    fn prepare(&self, has_own_keys: bool) -> Result<(), String> {
        self.target.wait_until(Target::is_ready)?;
        let own = self.target.login(&[])?;
        if has_own_keys {
            self.target.create(&own, &self.keys)?;
            if self.target.operations.next(Action::Write, &self.keys).is_some() {
                self.target.write(&own, &self.keys)?;
            }
        }
        Ok(())
    }

    /// Probes one node until the phases are over. Without keys of its own it changes nothing.
    fn watch(&self, login: &Login, node: NodeId, has_own_keys: bool) -> Vec<Attempt> {
        let _names = self.target.system.use_node_names();
        let mut attempts = Vec::new();
        while !self.target.is_over() {
            let round: Vec<Attempt> =
                self.actions.iter().filter_map(|it| self.attempt(login, node, *it, has_own_keys)).collect();
            let answers = round.is_empty() || round.iter().any(|attempt| attempt.is_served || attempt.is_refused);
            attempts.extend(round);
            self.target.pause(if answers { SERVING_INTERVAL } else { STARTING_INTERVAL });
        }
        attempts
    }

    /// Where clients need a certificate, its absence hides whether they need their password too.
    fn with_certificate_only(&self) -> Result<Option<Finding>, String> {
        let plan = self.target.plan;
        let has_header = plan.texts.iter().any(|(setting, line)| {
            setting.starts_with("client.")
                && setting.contains("headers[")
                && line.split(':').next().is_some_and(is_secret_name)
        });
        if plan.text("client.cert").is_none() || !has_header && plan.text("client.password").is_none() {
            return Ok(None);
        }
        let attempts = self.sweep(&self.target.login(&plan.without_password())?);
        let served = attempts.iter().filter(|it| it.is_served).map(Attempt::describe).collect();
        Ok(Finding::if_any(
            "password-not-needed",
            Severity::High,
            "a client with a certificate needs no password",
            served,
        ))
    }

    /// Every action once on every node.
    fn sweep(&self, login: &Login) -> Vec<Attempt> {
        let pairs = self.target.servers().flat_map(|node| self.actions.iter().map(move |action| (node, *action)));
        pairs
            .filter(|_| !self.target.is_aborted())
            .filter_map(|(node, action)| self.attempt(login, node, action, true))
            .collect()
    }

    fn attempt(&self, login: &Login, node: NodeId, action: Action, may_change: bool) -> Option<Attempt> {
        let invocation = self.target.operations.next(action, &self.keys);
        let invocation = invocation.filter(|it| may_change || !it.request.function.is_mutation())?;
        let (at, is_early) = (self.target.seconds(), !self.target.is_ready());
        let reply = self.target.call(login, &self.keys, node, &invocation);
        let (is_served, is_refused) = (reply.is_served(), reply.is_refused() || reply.hangup.is_some());
        let is_down = !is_refused && reply.answer.completion.error == ErrorKind::Unreachable;
        let text = if is_served { reply.describe() } else { String::new() };
        Some(Attempt { action, node, at, is_early, is_served, is_refused, is_down, text })
    }
}

impl Attempt {
    fn describe(&self) -> String {
        format!("{} at {:.2} s, {}: {}", self.node, self.at, self.action.name(), self.text)
    }
}

fn findings(attempts: &[Attempt]) -> Vec<Finding> {
    let finding = |action: Action| {
        let mut by_node: BTreeMap<NodeId, Vec<&Attempt>> = BTreeMap::new();
        for attempt in attempts.iter().filter(|it| it.action == action && it.is_served) {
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
        if attempt.is_served && !is_starting {
            return false;
        }
        is_starting = attempt.is_down || is_starting && !attempt.is_refused;
    }
    !is_starting
}
