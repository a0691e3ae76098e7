//! Executes one case of a seed search, and checks its invariants, its progress and its history.

use std::time::Duration;

use base::{NodeId, Rng, Seed, Time};
use history::{AdminAction, Operation, Outcome, Phase, Request};
use proto::{Parameters, Target};

use crate::actors::PROGRESS;
use crate::condense::condense;
use crate::core::{Options, Violation};
use crate::explore::case::{Case, Faults, Fork};
use crate::explore::steps::StepTrace;
use crate::faults::Failure;
use crate::generator::{Exchange, OperationGenerator};
use crate::network::Network;
use crate::sim_fault::SimFault;
use crate::trace::{Transcript, TranscriptLine};
use crate::world::World;

/// The protocol under test in a seed search.
pub trait SearchSubject {
    /// Builds and boots the case's world.
    ///
    /// # Errors
    ///
    /// If the case's parameters are invalid.
    fn world(&self, case: &Case, options: Options) -> Result<World, String>;

    /// Draws protocol settings for a case. Legal but unusual values find bugs that defaults hide.
    fn knobs(&self, _rng: &mut Rng, _nodes: usize) -> Parameters {
        Parameters::new()
    }

    /// At most `most` admin operations to run in sequence, or none if the protocol has none.
    fn actions(&self, _rng: &mut Rng, _nodes: usize, _most: usize) -> Vec<(AdminAction, Target)> {
        Vec::new()
    }

    /// The names of the protocol's coverage marks.
    fn marks(&self) -> &'static [&'static str] {
        &[]
    }

    /// Whether servers may lag behind each other. If so, the final operations go to every server
    /// after a period without faults, in [`Phase::Final`], and earlier reads are not checked.
    fn lags(&self) -> bool {
        false
    }

    /// The generator of client operations, if the run uses objects other than registers.
    fn dialogue(&self, _case: &Case) -> Option<Box<dyn OperationGenerator>> {
        None
    }

    /// Checks a history of operations on objects other than registers.
    fn judge_exchanges(&self, _exchanges: &[Exchange]) -> HistoryVerdict {
        HistoryVerdict::Undecided
    }

    /// Checks a register history against the protocol's consistency model, with a small budget:
    /// about one history in some hundred thousand stays undecided.
    fn judge(&self, history: &[Operation]) -> HistoryVerdict;

    /// Checks a register history with a larger budget, after `judge` left it undecided.
    fn judge_patiently(&self, history: &[Operation]) -> HistoryVerdict {
        self.judge(history)
    }
}

/// The result of checking the clients' history against a model.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HistoryVerdict {
    /// The history is valid.
    Holds,
    /// The history is invalid, for this reason.
    Broken(Finding),
    /// Undecided, because the check would take too long.
    Undecided,
}

/// The timeout of each attempt at a final operation.
const FINAL_OP_TIMEOUT: Duration = Duration::from_secs(2);
const FINAL_OP_ATTEMPTS: u32 = 10;
const FINAL_OP_BACKOFF: Duration = Duration::from_millis(300);

/// The result of one run.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Run {
    /// The number of events.
    pub events: u64,
    /// The number of messages sent.
    pub messages: u64,
    /// The elapsed simulated time.
    pub simulated: Duration,
    /// The number of client operations.
    pub operations: usize,
    /// The trace hash.
    pub hash: u64,
    /// The failure, if there was one.
    pub finding: Option<Finding>,
    /// The history, if nothing failed and its check was undecided.
    pub undecided: Option<Vec<Operation>>,
    /// The injected faults, with their times in nanoseconds.
    pub acts: Vec<(u64, SimFault)>,
    /// The transcript, if one was requested. It is shortened by [`condense`](crate::condense())
    /// unless the level is [`Transcript::Full`].
    pub story: Vec<TranscriptLine>,
    /// The steps that were taken, if the case consists of steps.
    pub steps: Vec<StepTrace>,
    /// The covered edges: see [`World::coverage`].
    pub coverage: Vec<(u16, u64)>,
    /// The marks that were reached, one bit for each of [`SearchSubject::marks`].
    pub marks: u64,
}

/// The size of a run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RunStats {
    /// The number of events.
    pub events: u64,
    /// The number of messages sent.
    pub messages: u64,
    /// The number of client operations.
    pub operations: usize,
    /// The elapsed simulated time.
    pub simulated: Duration,
}

/// A failure that a run found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// The oracle or model that found it, or `progress` if clients got no responses.
    pub by: String,
    /// A description in one sentence.
    pub sentence: String,
}

impl Run {
    /// The size of the whole run.
    pub fn stats(&self) -> RunStats {
        let Run { events, messages, operations, simulated, .. } = *self;
        RunStats { events, messages, operations, simulated }
    }

    /// The statistics of a world, without a verdict.
    pub(super) fn from_world(world: &World) -> Run {
        Run {
            events: world.events(),
            messages: world.messages(),
            simulated: Duration::from_nanos(world.now().0),
            operations: world.history().len(),
            hash: world.trace_hash(),
            acts: world.injected_faults().iter().map(|(at, fault)| (at.0, fault.clone())).collect(),
            coverage: world.coverage().to_vec(),
            marks: world.marks(),
            ..Run::default()
        }
    }
}

impl Case {
    /// Runs the case: a phase with faults, a phase without that must make progress, and a check of
    /// the history.
    ///
    /// # Errors
    ///
    /// If the case's parameters are invalid.
    pub fn run(&self, subject: &dyn SearchSubject, transcript: Transcript) -> Result<Run, String> {
        if let Faults::Steps(steps) = &self.faults {
            return self.run_steps(steps, subject, transcript);
        }
        let mut world = subject.world(self, Options { transcript, ..self.options() })?;
        world.name_processes();
        let finding = self.execute(&mut world, subject);
        Ok(check_run(world, finding, subject))
    }

    /// Runs continuations of this case, whose last forks are all at the same instant. If the world
    /// can be copied, the shared prefix runs once, and only the first run's statistics include it.
    ///
    /// # Errors
    ///
    /// If the case's parameters are invalid.
    pub fn run_continuations(
        &self,
        continuations: &[Case],
        subject: &dyn SearchSubject,
    ) -> Result<Vec<(Run, RunStats)>, String> {
        let Some(&Fork { at, .. }) = continuations.first().and_then(|case| case.forks.last()) else {
            return Ok(Vec::new());
        };
        let mut world = subject.world(self, self.options())?;
        self.begin(&mut world, subject);
        let prefix = self.apply_forks(&mut world, &self.forks).and_then(|()| run_to(&mut world, at));
        let shared = Run::from_world(&world).stats();
        let mut runs = Vec::with_capacity(continuations.len());
        for continuation in continuations {
            let (run, shared) = match world.copy().filter(|_| prefix.is_ok()) {
                Some(mut world) => {
                    let fork = continuation.forks.len() - 1;
                    let finding = continuation.run_phases(&mut world, &continuation.forks[fork..], subject);
                    (check_run(world, finding, subject), if runs.is_empty() { RunStats::default() } else { shared })
                }
                None => (continuation.run(subject, Transcript::Off)?, RunStats::default()),
            };
            let stats = run.stats().minus(shared);
            runs.push((run, stats));
        }
        Ok(runs)
    }

    /// Runs the load and both phases, without checking the history.
    pub(super) fn execute(&self, world: &mut World, subject: &dyn SearchSubject) -> Option<Finding> {
        self.begin(world, subject);
        self.run_phases(world, &self.forks, subject)
    }

    /// Starts the clients and the faults.
    fn begin(&self, world: &mut World, subject: &dyn SearchSubject) {
        let seed = self.seed;
        let nodes = self.nodes;
        let keys = self.keys;
        let operation = move |index| Case::operation(seed, nodes, keys, index);
        let think = (Duration::ZERO, self.think);
        match subject.dialogue(self) {
            Some(generator) => world.drive_generator(self.clients, think, generator, move |index| operation(index).1),
            None => world.drive(self.clients, think, move |index| Some(operation(index))),
        }
        if !self.operator.is_zero() {
            // Two independent admin clients.
            for actions in self.actions(subject, 2) {
                world.add_admin_client((self.operator, self.operator * 3), actions);
            }
        }
        match &self.faults {
            Faults::Drawn(mix) => world.start_faults((**mix).clone()),
            Faults::Steps(_) => {}
            Faults::Script(acts) => {
                world.schedule_faults(&acts.iter().map(|(at, fault)| (Time(*at), fault.clone())).collect::<Vec<_>>());
            }
        }
    }

    /// Runs both phases, applying these forks. Returns an invariant or progress violation.
    fn run_phases(&self, world: &mut World, forks: &[Fork], subject: &dyn SearchSubject) -> Option<Finding> {
        let fault_phase = self.apply_forks(world, forks).and_then(|()| run_to(world, self.storm.as_nanos() as u64));
        let outcome = fault_phase
            .map_err(Failure::from)
            .and_then(|()| if self.calm.is_zero() { Ok(()) } else { self.probe_every_server(world) });
        finding_of(outcome.and_then(|()| Ok(self.final_operations(world, subject.lags())?)))
    }

    /// Runs to each fork and reseeds there.
    fn apply_forks(&self, world: &mut World, forks: &[Fork]) -> Result<(), Violation> {
        for fork in forks {
            run_to(world, fork.at)?;
            world.fork(fork.salt);
            if fork.anew && matches!(self.faults, Faults::Drawn(_)) {
                let (mix, network) = self.redraw_conditions(fork.salt);
                world.change_fault_mix(mix);
                *world.network_mut() = network;
            }
        }
        Ok(())
    }

    /// With all faults healed and no other load, every server must perform a write within the time
    /// limit. No more can be required of every protocol, because competing proposers can block each
    /// other (Fischer, Lynch & Paterson 1985).
    pub(super) fn probe_every_server(&self, world: &mut World) -> Result<(), Failure> {
        remove_faults(world)?;
        // A server that lost durable data stays down, and is skipped.
        for node in NodeId::all(self.nodes).filter(|node| world.is_up(*node)).collect::<Vec<_>>() {
            let client = world.add_client();
            let end = world.now() + self.calm;
            let mut value = u64::from(client) << 32;
            loop {
                value += 1;
                let token = world.invoke(client, Request::write(0, value), Target::Node(node));
                world.run_until(self.calm, |world| !world.is_waiting(client))?;
                let done = token.and_then(|token| world.operation(token));
                if done.is_some_and(|operation| operation.completion.outcome == Outcome::Ok) {
                    break;
                }
                if world.now() >= end {
                    return Err(Failure::Stuck { clients: vec![client], waited: self.calm, seed: Seed(self.seed) });
                }
            }
        }
        Ok(world.check_at_rest()?)
    }

    /// Runs the generator's final operations, at the leader or at every server. It stops at one
    /// that gets no response, since too many servers are then gone.
    fn final_operations(&self, world: &mut World, servers_may_lag: bool) -> Result<(), Violation> {
        let invocations = world.final_invocations();
        if invocations.is_empty() {
            return Ok(());
        }
        remove_faults(world)?;
        let mut targets = vec![Target::Leader];
        if servers_may_lag {
            world.check_at_rest()?;
            world.set_phase(Phase::Final);
            targets = NodeId::all(self.nodes).filter(|node| world.is_up(*node)).map(Target::Only).collect();
        }
        let client = world.add_client();
        for (invocation, target) in
            invocations.iter().flat_map(|invocation| targets.iter().map(move |target| (invocation, *target)))
        {
            let mut attempts = 0;
            loop {
                let token = world.invoke_any(client, invocation, target);
                world.run_until(FINAL_OP_TIMEOUT, |world| !world.is_waiting(client))?;
                let outcome = token.and_then(|token| world.operation(token)).map(|done| done.completion.outcome);
                attempts += 1;
                match outcome {
                    Some(Outcome::Ok) => break,
                    // The write may have taken effect, so a retry could apply it twice.
                    Some(Outcome::Info) if invocation.request.function.is_mutation() => break,
                    _ if attempts == FINAL_OP_ATTEMPTS => return Ok(()),
                    _ => world.run_for(FINAL_OP_BACKOFF)?,
                }
            }
        }
        Ok(())
    }
}

/// Heals all servers, clocks and links, and stops the load.
fn remove_faults(world: &mut World) -> Result<(), Violation> {
    let ms = Duration::from_millis;
    world.stop_faults();
    *world.network_mut() = Network { latency: (ms(1), ms(2)), ..Network::reliable() };
    world.stop_load();
    world.run_until(ms(1_000), |world| world.pending_operations() == 0).map(drop)
}

impl RunStats {
    fn minus(self, prefix: RunStats) -> RunStats {
        RunStats {
            events: self.events - prefix.events,
            messages: self.messages - prefix.messages,
            operations: self.operations - prefix.operations,
            simulated: self.simulated - prefix.simulated,
        }
    }
}

/// The failure of a phase, if there was one.
pub(super) fn finding_of(outcome: Result<(), Failure>) -> Option<Finding> {
    match outcome {
        Err(Failure::Unsafe(violation)) => {
            let sentence = format!("{} (step of {} at {})", violation.sentence, violation.node, violation.at);
            Some(Finding { by: violation.oracle, sentence })
        }
        Err(Failure::Stuck { waited, .. }) => {
            let waited = base::units::show_duration(waited);
            let sentence = format!(
                "after all faults were healed, a server did not handle a write within {waited}: \
                 it must apply it, forward it or redirect the client"
            );
            Some(Finding { by: PROGRESS.into(), sentence })
        }
        Ok(()) => None,
    }
}

/// Runs until this time (ns).
fn run_to(world: &mut World, at: u64) -> Result<(), Violation> {
    world.run_for(Duration::from_nanos(at.saturating_sub(world.now().0)))
}

/// Builds the result of a finished run. Its history is checked unless there is a finding already.
pub(super) fn check_run(mut world: World, finding: Option<Finding>, subject: &dyn SearchSubject) -> Run {
    let verdict = finding.map(HistoryVerdict::Broken).unwrap_or_else(|| match &world.exchanges()[..] {
        [] => subject.judge(&world.history()),
        exchanges => subject.judge_exchanges(exchanges),
    });
    let (finding, undecided) = match verdict {
        HistoryVerdict::Holds => (None, None),
        HistoryVerdict::Broken(finding) => (Some(finding), None),
        HistoryVerdict::Undecided => (None, Some(world.history())),
    };
    let lines = world.take_transcript();
    let story = if world.core.trace.records(Transcript::Full) { lines } else { condense(lines) };
    Run { finding, undecided, story, ..Run::from_world(&world) }
}
