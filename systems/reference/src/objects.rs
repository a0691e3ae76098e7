//! A specimen whose clients ask what a workload says: queues, locks, transactions. The object's own
//! checker judges what they saw.

use std::fmt::Write as _;

use base::{Rng, Seed};
use history::import::{self, Format};
use history::{Action, Answer, Datum, ErrorKind, Invocation, Operation, Outcome, Phase};
use proto::{Parameters, Target};
use sim::explore::{Case, Finding, Judgement, Specimen};
use sim::{Dialogue, Exchange};
use workload::{Generator, Workload};

use crate::protocol::ReferenceProtocol;

/// A specimen and what its clients ask.
#[derive(Clone, Copy)]
pub struct ObjectWorkload {
    info: &'static ReferenceProtocol,
    workload: &'static Workload,
    judge: &'static check::Workload,
}

/// What of a workload a hunt changes: little at a time, so that what clients do meets.
const SETTINGS: &str = "[workload]\nkeys = 2\n";

impl ObjectWorkload {
    /// A specimen whose clients ask this workload.
    ///
    /// # Errors
    /// That there is no such workload, or that the specimen does not serve it.
    pub fn new(info: &'static ReferenceProtocol, name: &str) -> Result<ObjectWorkload, String> {
        let names = || workload::WORKLOADS.iter().map(|workload| workload.name).collect::<Vec<_>>().join(", ");
        let workload =
            workload::find(name).ok_or_else(|| format!("there is no workload `{name}`; there are {}", names()))?;
        if let Some(function) = workload.functions.iter().find(|function| !info.functions.contains(function)) {
            return Err(format!("`{}` cannot `{function}`, which `{name}` asks", info.name));
        }
        let as_another =
            || format!("`{name}` is asked of a run only; `--workload {}` hunts in the same object", workload.object);
        let judge = check::Workload::find(name).ok_or_else(as_another)?;
        Ok(ObjectWorkload { info, workload, judge })
    }

    /// The workload that reveals this bug, if it shows in no history of registers.
    pub fn workload_of(info: &ReferenceProtocol, bug: &str) -> Option<&'static str> {
        let planted = info.bugs.iter().find(|planted| planted.name == bug)?;
        planted.caught_by.split(", ").find_map(workload::find).map(|workload| workload.name)
    }

    /// What its clients ask.
    pub fn workload(&self) -> &'static Workload {
        self.workload
    }

    fn generator(&self, seed: u64) -> Option<Box<dyn Generator>> {
        let document = plan::Document::parse("hunt", SETTINGS).ok()?;
        (self.workload.build)(&document.root().section("workload"), Seed(seed).derive("workload"))
    }
}

impl Specimen for ObjectWorkload {
    fn world(&self, case: &Case, options: sim::Options) -> Result<sim::World, String> {
        self.info.world(case, options)
    }

    fn knobs(&self, rng: &mut Rng, nodes: usize) -> Parameters {
        self.info.knobs(rng, nodes)
    }

    fn actions(&self, rng: &mut Rng, nodes: usize, most: usize) -> Vec<(Action, Target)> {
        self.info.actions(rng, nodes, most)
    }

    fn marks(&self) -> &'static [&'static str] {
        self.info.marks
    }

    fn lags(&self) -> bool {
        self.info.promise.is_some()
    }

    fn dialogue(&self, case: &Case) -> Option<Box<dyn Dialogue>> {
        if self.workload.is_of_registers() {
            return None;
        }
        Some(Box::new(GeneratorAdapter(self.generator(case.seed)?)))
    }

    fn judge(&self, history: &[Operation]) -> Judgement {
        if self.workload.is_of_registers() { self.info.judge(history) } else { Judgement::Undecided }
    }

    fn judge_patiently(&self, history: &[Operation]) -> Judgement {
        if self.workload.is_of_registers() { self.info.judge_patiently(history) } else { Judgement::Undecided }
    }

    fn judge_exchanges(&self, exchanges: &[Exchange]) -> Judgement {
        // Where nobody was answered, nobody saw anything wrong: that answers must come is not for a
        // checker of objects to say.
        if !exchanges.iter().any(|exchange| exchange.answer.is_ok()) {
            // Unless the servers do not know the object: then nothing was tried.
            let is_strange = |exchange: &Exchange| exchange.answer.completion.error == ErrorKind::Malformed;
            return if exchanges.iter().any(is_strange) { Judgement::Undecided } else { Judgement::Holds };
        }
        // Where servers may lag behind each other, only what was read last says anything.
        let counts = |exchange: &&Exchange| {
            !self.lags() || exchange.asked.request.function.is_mutation() || exchange.operation.phase == Phase::Final
        };
        let Ok(events) = import::read(lines(exchanges.iter().filter(counts)).as_bytes(), Format::JsonLines) else {
            return Judgement::Undecided;
        };
        let asked_for = || self.generator(0).and_then(|generator| generator.model());
        let model = self.info.promise.or_else(asked_for).map(str::to_string);
        let options = check::Options { own_run: true, ..check::Options::default() };
        let question = check::Question { model, options, ..check::Question::default() };
        let Ok(report) = self.judge.judge(&events, &question) else { return Judgement::Undecided };
        match report.verdict {
            check::Verdict::Valid => Judgement::Holds,
            check::Verdict::Unknown { .. } => Judgement::Undecided,
            check::Verdict::Invalid => Judgement::Broken(Finding {
                by: self.workload.name.into(),
                sentence: report.anomalies.first().map_or(String::new(), |anomaly| anomaly.story.join("; ")),
            }),
        }
    }
}

/// A generator, as clients of the simulated world ask it.
struct GeneratorAdapter(Box<dyn Generator>);

impl Dialogue for GeneratorAdapter {
    fn next(&mut self, index: u64, client: u32) -> Invocation {
        self.0.invocation(index, client)
    }

    fn heard(&mut self, client: u32, asked: &Invocation, answer: &Answer) {
        self.0.heard(client, asked, answer);
    }

    fn last(&self) -> Vec<Invocation> {
        self.0.last()
    }
}

/// A history as `assize check` reads it, an operation a line.
fn lines<'a>(exchanges: impl Iterator<Item = &'a Exchange>) -> String {
    let mut text = String::new();
    for Exchange { operation, asked, answer } in exchanges {
        let Operation { process, sent, done, completion, .. } = operation;
        let (function, key, outcome) = (asked.request.function, asked.request.key, completion.outcome);
        // What changes an object and answers nothing is told again, as Jepsen has it.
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
    fn an_object_that_no_server_knows_is_not_called_right() {
        let info = &const { ReferenceProtocol::new::<paxos::PaxosRegister>() };
        let judged = |error| {
            let asked = Invocation::new("set", Function::Add, 0, 1i64);
            let (sent, done, completion) = (Time(1), Time::MAX, Completion::info(error));
            let (process, node, request) = (ProcessId(0), NodeId(0), asked.request);
            let operation = Operation { process, node, request, due: sent, sent, done, completion, phase: Phase::Load };
            let exchange = Exchange { operation, asked, answer: completion.into() };
            ObjectWorkload {
                info,
                workload: workload::find("set").unwrap(),
                judge: check::Workload::find("set").unwrap(),
            }
            .judge_exchanges(&[exchange])
        };
        assert_eq!(judged(ErrorKind::Malformed), Judgement::Undecided);
        assert_eq!(judged(ErrorKind::Timeout), Judgement::Holds);
    }
}
