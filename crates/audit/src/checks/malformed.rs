//! `malformed`: sends seeded corruptions of the run's own requests. Nodes must stay up, keep
//! acknowledged data and bound their memory.
//!
//! - `samples` records the requests, and sends a corrupted one in the place of its original.
//! - `mutate` corrupts them; `minimize` shrinks one that does harm. Both are pure.
//! - `health` sees whether a node is harmed, and restarts it.

use std::time::{Duration, Instant};

use base::NodeId;
use history::Datum;
use runner::folder::short_path;

use self::health::{Harm, Health, Symptom};
use self::samples::{Input, Samples};
use super::{Check, CheckResult, Stage};
use crate::operations::Keys;
use crate::outcome::{Finding, Outcome, Severity, count};
use crate::target::{Login, Target};

mod health;
pub(super) mod mutate;
mod samples;

pub const CHECK: Check = Check::new(
    "malformed",
    "nodes survive malformed requests, keep their data and bound their memory",
    Stage::AfterLoad(run),
);

/// The nodes are examined after each batch. A larger one is faster, but takes longer to search.
const BATCH_SIZES: std::ops::RangeInclusive<usize> = 10..=1000;
const MINIMIZE_LIMIT: Duration = Duration::from_secs(30);
const NOTE_INTERVAL: Duration = Duration::from_secs(5);

struct Campaign<'a> {
    target: &'a Target<'a>,
    samples: &'a Samples<'a>,
    health: Health<'a>,
    sent: usize,
    findings: Vec<Finding>,
}

fn run(target: &Target<'_>) -> CheckResult {
    let settings = &target.plan.security.malformed;
    let samples = Samples::record(target)?;
    let saved_inputs = settings.inputs.iter().map(|file| samples.load(file)).collect::<Result<Vec<_>, _>>()?;
    let witness = samples.login.as_ref().and_then(|login| Witness::write(target, login));
    let health = Health::new(target, &samples)?;
    let mut campaign = Campaign { target, samples: &samples, health, sent: 0, findings: Vec::new() };
    let is_up = target.servers().all(|node| campaign.send_batch(node, &saved_inputs)) && campaign.send_seeded();
    let Campaign { sent, mut findings, health, .. } = campaign;
    let mut summary = count(sent, "request");
    let mut missing = None;
    match witness.filter(|_| is_up).map(|witness| witness.verify(target)) {
        Some(Ok(None)) => summary += ", acknowledged data kept",
        Some(Ok(lost)) => findings.extend(lost),
        Some(Err(error)) => missing = Some(format!("the acknowledged data cannot be read: {error}")),
        None if is_up => summary += ", no data to compare",
        None => missing = Some("the rest was not sent".into()),
    }
    summary += &format!(", memory grew by at most {} MiB", health.largest_growth >> 20);
    let unsent = (sent < settings.count).then(|| format!("{} could not be sent", settings.count - sent));
    let silent = health.silent_node().map(|node| format!("{node} has answered no request"));
    Ok(Outcome::new(summary, findings).unless_missing(missing.or(unsent).or(silent)))
}

impl Campaign<'_> {
    /// Returns whether all nodes have survived.
    fn send_seeded(&mut self) -> bool {
        let total = self.target.plan.security.malformed.count;
        let seed = self.target.site().seed.derive("malformed");
        let size = (total / 10).clamp(*BATCH_SIZES.start(), *BATCH_SIZES.end());
        let mut last_note = Instant::now();
        for (first, node) in (0..total).step_by(size).zip(Vec::from_iter(self.target.servers()).into_iter().cycle()) {
            let batch: Vec<Input> =
                (first..total.min(first + size)).map(|index| self.samples.draw(seed.nth(index as u64))).collect();
            if self.target.is_aborted() || !self.send_batch(node, &batch) {
                return false;
            }
            if last_note.elapsed() >= NOTE_INTERVAL {
                let _ = self.target.notes.send(format!("sent {} of {}", self.sent, count(total, "malformed request")));
                last_note = Instant::now();
            }
        }
        true
    }

    /// Returns whether all nodes have survived. An error in a log is reported once, and is survived.
    fn send_batch(&mut self, node: NodeId, batch: &[Input]) -> bool {
        if batch.is_empty() {
            return true;
        }
        self.sent += self.send(node, batch);
        let Some(harm) = self.health.examine(node) else { return true };
        if self.findings.iter().all(|finding| finding.rule != harm.symptom.rule()) {
            let _ = self.target.notes.send(format!("{}; minimizing the input", harm.evidence[0]));
            let finding = self.explain(node, batch, &harm);
            self.findings.push(finding);
        }
        harm.symptom == Symptom::Logged && self.health.restore().is_ok()
    }

    /// Returns how many were sent.
    fn send(&self, node: NodeId, batch: &[Input]) -> usize {
        if !self.health.holds_port(node) {
            return 0;
        }
        let began = Instant::now();
        let rate = self.target.plan.security.malformed.rate;
        let send = |(index, input): &(usize, &Input)| {
            std::thread::sleep(Duration::from_secs_f64(*index as f64 / rate).saturating_sub(began.elapsed()));
            // A node whose queue of connections is full may refuse one.
            !self.target.is_aborted()
                && (self.samples.send(node, input) || self.health.holds_port(node) && self.samples.send(node, input))
        };
        batch.iter().enumerate().take_while(send).count()
    }

    /// Minimizes the input that causes the symptom, saves it, and returns the finding.
    fn explain(&mut self, node: NodeId, batch: &[Input], harm: &Harm) -> Finding {
        let deadline = Instant::now() + MINIMIZE_LIMIT;
        let mut latest = None;
        let mut reproduces = |inputs: &[Input]| {
            // Otherwise memory leaked by earlier trials would be attributed to these inputs.
            if harm.symptom == Symptom::Memory {
                self.health.request_restart(node);
            }
            if self.target.is_aborted() || self.health.restore().is_err() {
                return false;
            }
            self.send(node, inputs);
            let again = self.health.examine(node).filter(|again| again.symptom == harm.symptom);
            again.map(|again| latest = Some(again)).is_some()
        };
        let mut inputs = minimize(batch.to_vec(), deadline, &mut reproduces);
        let length = inputs[0].bytes.len();
        if let [input] = &mut inputs[..] {
            let with_bytes = |bytes: &[u8]| [Input { bytes: bytes.to_vec(), ..input.clone() }];
            input.bytes = minimize(input.bytes.clone(), deadline, &mut |bytes| reproduces(&with_bytes(bytes)));
        }
        let mut evidence = latest.as_ref().unwrap_or(harm).evidence.clone();
        evidence.push(match &inputs[..] {
            [input] => format!(
                "input to {node} ({}; {} bytes, minimized from {length}): {}",
                input.mutation,
                input.bytes.len(),
                crate::bytes::show(&input.bytes)
            ),
            _ => format!("it takes {} to {node}, or does not repeat", count(inputs.len(), "input")),
        });
        let stored = inputs
            .iter()
            .enumerate()
            .map(|(index, input)| self.samples.store(&format!("{}-{index}", harm.symptom.rule()), input));
        let files = stored.collect::<Result<Vec<_>, _>>();
        let mut settings = Vec::new();
        match files.map(|files| Vec::from_iter(files.iter().map(|file| short_path(file)))) {
            Ok(files) if files.len() == 1 => {
                evidence.push(format!("kept in {}", files[0]));
                settings = vec![
                    "security.malformed.count=0".into(),
                    format!("security.malformed.inputs={}", plan::toml_text::list(&files)),
                ];
            }
            Ok(files) => evidence.push(format!("kept in {} and beside it", files[0])),
            Err(error) => evidence.push(format!("it cannot be kept: {error}")),
        }
        let (severity, title) = harm.symptom.describe();
        Finding { settings, ..Finding::new(harm.symptom.rule(), severity, title, evidence) }
    }
}

/// Data acknowledged before the first malformed request, under keys that no such request names.
struct Witness<'a> {
    login: &'a Login,
    keys: Keys,
    node: NodeId,
    state: Datum,
}

impl<'a> Witness<'a> {
    /// `None` if the workload has no such keys, or reading changes them.
    fn write(target: &Target<'_>, login: &'a Login) -> Option<Witness<'a>> {
        let keys = target.keys("witness");
        target.has_own_keys(login).then_some(())?;
        target.create(login, &keys).ok()?;
        let node = target.write(login, &keys).ok()?.1.node;
        let state = target.state(login, &keys, node).ok()?;
        (target.state(login, &keys, node).ok()? == state).then_some(Witness { login, keys, node, state })
    }

    fn verify(&self, target: &Target<'_>) -> Result<Option<Finding>, String> {
        let after = target.state(self.login, &self.keys, self.node)?;
        let [was, is] = [&self.state, &after].map(|state| base::draw::shorten(&state.recorded().to_string(), 100));
        let evidence = Vec::from_iter(
            (after != self.state)
                .then(|| format!("the keys `{}*` held {was}, and now hold {is}", self.keys.site.prefix)),
        );
        Ok(Finding::if_any(
            "malformed-data-loss",
            Severity::Critical,
            "malformed requests change acknowledged data",
            evidence,
        ))
    }
}

/// Delta debugging: shrinks `items` while `fails` holds, until the deadline. Never empty.
fn minimize<T: Clone>(items: Vec<T>, deadline: Instant, fails: &mut dyn FnMut(&[T]) -> bool) -> Vec<T> {
    let fails = |rest: &[T]| (Instant::now() < deadline).then(|| !rest.is_empty() && fails(rest));
    base::delta_debug::minimal(items, |rest| rest, fails)
}
