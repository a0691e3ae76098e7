//! Lets the simulator's seed search run any workload (queues, locks, transactions) against a
//! reference protocol, and checks the histories with that workload's checker.

use std::fmt::Write as _;

use base::{Rng, Seed};
use history::import::{self, Format};
use history::{AdminAction, Answer, Datum, ErrorKind, Invocation, Operation, Outcome, Phase};
use proto::{Parameters, Target};
use sim::explore::{Case, Finding, HistoryVerdict, SearchSubject};
use sim::{Exchange, OperationGenerator};
use workload::{Generator, Workload};

use crate::protocol::ReferenceProtocol;

/// A reference protocol and the workload that its clients run.
#[derive(Clone, Copy)]
pub struct ObjectWorkload {
    protocol: &'static ReferenceProtocol,
    workload: &'static Workload,
    checker: &'static check::Workload,
}

/// Few keys, so that operations conflict.
const SETTINGS: &str = "[workload]\nkeys = 2\n";

impl ObjectWorkload {
    /// Pairs a protocol with the workload of this name.
    ///
    /// # Errors
    /// If there is no such workload, or the protocol does not support it.
    pub fn new(protocol: &'static ReferenceProtocol, name: &str) -> Result<ObjectWorkload, String> {
        let names = || workload::WORKLOADS.iter().map(|workload| workload.name).collect::<Vec<_>>().join(", ");
        let workload =
            workload::find(name).ok_or_else(|| format!("there is no workload `{name}`; there are {}", names()))?;
        if let Some(function) = workload.functions.iter().find(|function| !protocol.functions.contains(function)) {
            return Err(format!("`{}` cannot `{function}`, which `{name}` needs", protocol.name));
        }
        if workload.needs_watches() {
            return Err(format!("`{}` cannot watch keys, which `{name}` needs", protocol.name));
        }
        let only_in_runs =
            || format!("`{name}` works only in a run; `--workload {}` searches the same object", workload.object);
        let checker = check::Workload::find(name).ok_or_else(only_in_runs)?;
        Ok(ObjectWorkload { protocol, workload, checker })
    }

    /// The workload that reveals this bug, if a register workload cannot.
    pub fn workload_of(protocol: &ReferenceProtocol, bug: &str) -> Option<&'static str> {
        let planted = protocol.bugs.iter().find(|planted| planted.name == bug)?;
        planted.caught_by.split(", ").find_map(workload::find).map(|workload| workload.name)
    }

    /// The workload.
    pub fn workload(&self) -> &'static Workload {
        self.workload
    }

    fn generator(&self, seed: u64) -> Option<Box<dyn Generator>> {
        let document = plan::Document::parse("search", SETTINGS).ok()?;
        (self.workload.build)(&document.root().section("workload"), Seed(seed).derive("workload"))
    }
}

impl SearchSubject for ObjectWorkload {
    fn world(&self, case: &Case, options: sim::Options) -> Result<sim::World, String> {
        self.protocol.world(case, options)
    }

    fn knobs(&self, rng: &mut Rng, nodes: usize) -> Parameters {
        self.protocol.knobs(rng, nodes)
    }

    fn actions(&self, rng: &mut Rng, nodes: usize, max_count: usize) -> Vec<(AdminAction, Target)> {
        self.protocol.actions(rng, nodes, max_count)
    }

    fn marks(&self) -> &'static [&'static str] {
        self.protocol.marks
    }

    fn lags(&self) -> bool {
        self.protocol.promise.is_some()
    }

    fn dialogue(&self, case: &Case) -> Option<Box<dyn OperationGenerator>> {
        if self.workload.is_of_registers() {
            return None;
        }
        Some(Box::new(GeneratorAdapter(self.generator(case.seed)?)))
    }

    fn judge(&self, history: &[Operation]) -> HistoryVerdict {
        if self.workload.is_of_registers() { self.protocol.judge(history) } else { HistoryVerdict::Undecided }
    }

    fn judge_patiently(&self, history: &[Operation]) -> HistoryVerdict {
        if self.workload.is_of_registers() { self.protocol.judge_patiently(history) } else { HistoryVerdict::Undecided }
    }

    fn judge_exchanges(&self, exchanges: &[Exchange]) -> HistoryVerdict {
        // A history without successes shows no anomaly. Liveness is checked elsewhere.
        if !exchanges.iter().any(|exchange| exchange.answer.is_ok()) {
            // If the servers do not know the object, nothing was tested.
            let is_malformed = |exchange: &Exchange| exchange.answer.completion.error == ErrorKind::Malformed;
            return if exchanges.iter().any(is_malformed) { HistoryVerdict::Undecided } else { HistoryVerdict::Holds };
        }
        // If replicas may lag, only the final reads count.
        let is_checked = |exchange: &&Exchange| {
            !self.lags() || exchange.asked.request.function.is_mutation() || exchange.operation.phase == Phase::Final
        };
        let Ok(events) = import::read(lines(exchanges.iter().filter(is_checked)).as_bytes(), Format::JsonLines) else {
            return HistoryVerdict::Undecided;
        };
        let default_model = || self.generator(0).and_then(|generator| generator.model());
        let model = self.protocol.promise.or_else(default_model).map(str::to_string);
        let options = check::Options { own_run: true, ..check::Options::default() };
        let request = check::CheckRequest { model, options, ..check::CheckRequest::default() };
        let Ok(report) = self.checker.check(&events, &request) else { return HistoryVerdict::Undecided };
        match report.verdict {
            check::Verdict::Valid => HistoryVerdict::Holds,
            check::Verdict::Unknown { .. } => HistoryVerdict::Undecided,
            check::Verdict::Invalid => HistoryVerdict::Broken(Finding {
                by: self.workload.name.into(),
                sentence: report.anomalies.first().map_or(String::new(), |anomaly| anomaly.story.join("; ")),
            }),
        }
    }
}

/// Adapts a workload's generator to the simulator's clients.
struct GeneratorAdapter(Box<dyn Generator>);

impl OperationGenerator for GeneratorAdapter {
    fn next(&mut self, index: u64, client: u32) -> Invocation {
        self.0.invocation(index, client)
    }

    fn on_complete(&mut self, client: u32, asked: &Invocation, answer: &Answer) {
        self.0.on_complete(client, asked, &mut answer.clone(), None);
    }

    fn final_reads(&self) -> Vec<Invocation> {
        self.0.final_reads()
    }
}

/// Formats a history as JSON Lines, as `assize check` reads it.
fn lines<'a>(exchanges: impl Iterator<Item = &'a Exchange>) -> String {
    let mut text = String::new();
    for Exchange { operation, asked, answer } in exchanges {
        let Operation { process, sent, done, completion, .. } = operation;
        let function = asked.request.function;
        let key = asked.request.key;
        let outcome = completion.outcome;
        // As in Jepsen, a mutation without a result repeats its argument.
        let value = match answer.value() {
            Datum::Nil if function.is_mutation() => asked.value(),
            value => value,
        };
        let _ = write!(
            text,
            r#"{{"process":{},"f":"{function}","key":{key},"value":{value},"outcome":"{outcome}","sent":{}"#,
            process.0,
            sent.nanos()
        );
        let _ = match outcome {
            Outcome::Info => writeln!(text, "}}"),
            _ => writeln!(text, r#","done":{}}}"#, done.nanos()),
        };
    }
    text
}

#[cfg(test)]
mod tests {
    use base::{NodeId, ProcessId, Time};
    use history::{Completion, Function, Phase};

    use super::*;

    #[test]
    fn an_unsupported_object_is_undecided() {
        let protocol = &const { ReferenceProtocol::new::<paxos::PaxosRegister>() };
        let verdict = |error| {
            let asked = Invocation::new("set", Function::Add, 0, 1i64);
            let sent = Time(1);
            let done = Time::MAX;
            let completion = Completion::info(error);
            let process = ProcessId(0);
            let node = NodeId(0);
            let request = asked.request;
            let operation = Operation { process, node, request, due: sent, sent, done, completion, phase: Phase::Load };
            let exchange = Exchange { operation, asked, answer: completion.into() };
            ObjectWorkload {
                protocol,
                workload: workload::find("set").unwrap(),
                checker: check::Workload::find("set").unwrap(),
            }
            .judge_exchanges(&[exchange])
        };
        assert_eq!(verdict(ErrorKind::Malformed), HistoryVerdict::Undecided);
        assert_eq!(verdict(ErrorKind::Timeout), HistoryVerdict::Holds);
    }
}
