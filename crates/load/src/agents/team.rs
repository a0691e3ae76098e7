//! The controller's side: starts the agents, runs stages on all of them, and merges their results.

use std::collections::BTreeMap;
use std::io;
use std::thread;
use std::time::{Duration, Instant};

use crate::{Control, Limit, MeterFeed, OutcomeCounts, ServerReport, Stage, StageReport, TICK, Tick, Work};
use base::Time;
use history::Phase;
use measure::Histogram;
use report::{AgentsReport, LoadPart};

use crate::agents::connection::AgentConnection;
use crate::agents::job::Job;
use crate::agents::member::{RunningStage, TeamMember};
use crate::agents::protocol::{self, Assignment, Counters, Inbox, Poll, Readiness, StageOrder};
use crate::agents::recording::AgentRecorder;
use crate::agents::settings::{AgentSettings, AgentSpec};

const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The exchanges that measure the clocks before a stage.
const CLOCK_ROUNDS: usize = 6;
/// The time that agents get to begin a stage, beyond that of the message.
const START_DELAY: Duration = Duration::from_millis(50);

/// Agents that together send what one [`crate::Engine`] would. Dropping it ends them.
pub struct AgentTeam {
    members: Vec<TeamMember>,
    epoch: Instant,
    /// The start of the next stage, once it is chosen.
    next_start: Option<Time>,
    regions: Vec<LoadPart>,
}

/// An event during a stage.
pub enum TeamProgress<'a> {
    /// The progress of all agents together.
    Tick(&'a Tick),
    /// An agent is lost. The text names the agent and the cause.
    Lost(String),
}

impl AgentTeam {
    /// Runs `assize agent KIND` for each agent, and waits until all have built their clients. Each
    /// has `threads` threads. `epoch` is the start of the run's clock. Without recorders, agents
    /// report only their statistics.
    ///
    /// # Errors
    /// If an agent cannot start or cannot send load.
    pub fn start(
        settings: &AgentSettings,
        (kind, job): (&str, &(dyn Fn(&AgentSpec) -> Job + Sync)),
        threads: usize,
        recorders: Vec<AgentRecorder>,
        epoch: Instant,
    ) -> Result<AgentTeam, String> {
        let agents = settings.agents.len() as u32;
        let recorded = !recorders.is_empty();
        let sandbox = sut::spawning::spawner();
        let start = |agent: u32| {
            sut::spawning::set_spawner(sandbox.clone());
            let spec = &settings.agents[agent as usize];
            let name = settings.name(agent as usize);
            let connection = AgentConnection::open(spec, settings, kind)?;
            let Job { description, files } = job(spec);
            let threads = threads as u32;
            let max_drift = settings.max_drift;
            let assignment = Assignment { agent, agents, threads, recorded, max_drift, job: description };
            let agent_epoch = assign(&connection, &assignment, &files).map_err(|why| format!("agent {name}: {why}"))?;
            let mut member = TeamMember::new(name, connection, epoch, agent_epoch);
            member.results.region.clone_from(&spec.region);
            Ok(member)
        };
        let mut team = AgentTeam { members: Vec::new(), epoch, next_start: None, regions: Vec::new() };
        let mut failure = None;
        // By default, sshd drops logins while more than ten are under way.
        for batch in Vec::from_iter(0..agents).chunks(8) {
            let started: Vec<Result<TeamMember, String>> = base::thread::in_parallel(batch, |agent| start(*agent));
            team.members
                .extend(started.into_iter().filter_map(|it| it.map_err(|why| _ = failure.get_or_insert(why)).ok()));
            if let Some(why) = failure {
                return Err(why);
            }
        }
        for recorder in recorders {
            team.members[(recorder.shard().first % agents) as usize].recorders.push(recorder);
        }
        Ok(team)
    }

    fn now(&self) -> Time {
        Time(self.epoch.elapsed().as_nanos() as u64)
    }

    /// Measures the clocks and chooses the start of the next stage. Run that stage at once.
    pub fn next_start(&mut self) -> Time {
        if let Some(start) = self.next_start {
            return start;
        }
        for _ in 0..CLOCK_ROUNDS {
            self.members.iter_mut().for_each(|member| member.send(Poll::default()));
            self.members.iter_mut().for_each(|member| drop(member.receive(Duration::MAX)));
        }
        let round_trip = self.members.iter().map(|member| member.clock.uncertainty).max().unwrap_or_default();
        *self.next_start.insert(self.now() + round_trip + START_DELAY)
    }

    /// Runs a stage of load that is limited by time. Its generator is the controller's, and only
    /// follows what the agents send. A lost agent is no error: see [`report`](Self::report).
    ///
    /// # Errors
    /// If an agent's engine fails, or operations cannot be recorded.
    pub fn run(
        &mut self,
        stage: Stage<'_>,
        control: &Control,
        on_progress: &mut dyn FnMut(TeamProgress<'_>),
    ) -> io::Result<StageReport> {
        let Stage { phase, work, drain } = stage;
        let (Work::Load { profile, generator, limit: Limit::Time(length) }
        | Work::ShapedLoad { profile, generator, limit: Limit::Time(length), .. }) = work
        else {
            return Err(io::Error::new(io::ErrorKind::InvalidInput, "agents only send load for a time"));
        };
        let start = self.next_start();
        let first_index = self.next_index();
        let order = StageOrder { is_warmup: phase == Phase::Warmup, start_ns: start.0, length, drain, first_index };
        let mut stage = RunningStage { order, phase, profile, generator, window: Histogram::new() };
        self.next_start = None;
        self.members.iter_mut().try_for_each(|member| member.begin(&stage))?;
        let mut feed = MeterFeed::new(control.meter(), phase);
        let mut last_tick = start + 2 * POLL_INTERVAL;
        while self.members.iter().any(TeamMember::is_busy) {
            thread::sleep(POLL_INTERVAL);
            stage.order.length = length + control.overtime();
            for member in self.members.iter_mut().filter(|member| member.is_busy()) {
                member.advance(&mut stage, control)?;
                if let Some(loss) = &member.results.lost {
                    on_progress(TeamProgress::Lost(format!(
                        "agent {} is lost: {}",
                        member.results.load.name, loss.cause
                    )));
                }
            }
            if self.now().since(last_tick) >= TICK {
                let tick = self.tick(&stage);
                feed.add(&tick.counts, &stage.window);
                on_progress(TeamProgress::Tick(&tick));
                stage.window.clear();
                last_tick += TICK;
            }
        }
        feed.add(&self.tick(&stage).counts, &stage.window);
        Ok(self.merge_reports(&stage))
    }

    fn tick(&self, stage: &RunningStage<'_>) -> Tick {
        let mut total = Tick {
            phase: stage.phase,
            at: self.now(),
            elapsed: self.now().since(Time(stage.order.start_ns)),
            window: TICK,
            asked_per_s: 0.0,
            achieved_per_s: 0.0,
            p50: stage.window.percentile(0.5),
            p99: stage.window.percentile(0.99),
            counts: OutcomeCounts::default(),
            in_flight: 0,
            queued: 0,
        };
        for member in &self.members {
            for tick in member.stage.ticks.iter().flatten() {
                total.counts.merge(&tick.counts);
                if member.connection.is_some() {
                    total.asked_per_s += tick.asked_per_s;
                    total.achieved_per_s += tick.achieved_per_s;
                    total.in_flight += tick.in_flight;
                    total.queued += tick.queued;
                }
            }
        }
        total
    }

    /// Merges the histograms of all agents, and those of each region.
    fn merge_reports(&mut self, stage: &RunningStage<'_>) -> StageReport {
        let empty = || StageReport::new(stage.phase, Time(stage.order.start_ns), 0);
        let mut total = empty();
        let mut regions = BTreeMap::new();
        let agents = self.members.len();
        for member in &mut self.members {
            let report = member.end(stage, agents);
            member.results.load = load_part(&member.results.load.name, &report);
            total.merge(&report);
            if let Some(region) = &member.results.region {
                regions.entry(region.clone()).or_insert_with(empty).merge(&report);
            }
        }
        self.regions = regions.iter().map(|(name, report)| load_part(name, report)).collect();
        total
    }

    /// An index above all that agents can have used.
    pub fn next_index(&self) -> u64 {
        self.members.iter().map(|member| member.next_index).max().unwrap_or(0)
    }

    /// A process id above all that are recorded.
    pub fn next_process(&self) -> u32 {
        self.members.iter().flat_map(|member| &member.recorders).map(AgentRecorder::next_process).max().unwrap_or(0)
    }

    /// The sums of the agents' counters in the last stage.
    pub fn counters(&self) -> Counters {
        let mut sums = Counters::new();
        for (name, count) in self.members.iter().flat_map(|member| &member.stage.counters) {
            *sums.entry(name.clone()).or_default() += count;
        }
        sums
    }

    /// As [`crate::EngineTeam::servers`].
    pub fn servers(&self) -> Vec<ServerReport> {
        ServerReport::merge_all(self.members.iter().map(|member| &member.stage.servers[..]))
    }

    /// As [`crate::EngineTeam::client_stats`].
    pub fn client_stats(&self) -> measure::ClientStats {
        measure::ClientStats::sum(self.members.iter().map(|member| &member.stage.clients))
    }

    /// The last stage by agent and region, and which agents were lost.
    pub fn report(&self) -> AgentsReport {
        let mut report = AgentsReport {
            agents: self.members.iter().map(|member| member.results.clone()).collect(),
            ..AgentsReport::default()
        };
        report.regions.clone_from(&self.regions);
        report
    }
}

impl Drop for AgentTeam {
    fn drop(&mut self) {
        base::thread::scope(|scope| {
            for connection in self.members.iter_mut().filter_map(|member| member.connection.take()) {
                scope.spawn(|| connection.close());
            }
        });
    }
}

/// Sends an agent its job, and waits for its answer.
fn assign(connection: &AgentConnection, assignment: &Assignment, files: &[Vec<u8>]) -> Readiness {
    // A failure to send shows as the end of the connection.
    let _ = protocol::send(connection.channel().sender(), assignment, files);
    match Inbox::default().wait::<Readiness>(connection.channel()) {
        Ok(answer) => answer.value,
        Err(disconnect) => Err(connection.last_error().unwrap_or_else(|| disconnect.to_string())),
    }
}

fn load_part(name: &str, report: &StageReport) -> LoadPart {
    LoadPart {
        name: name.to_string(),
        latency_us: (&report.latency).into(),
        operations: report.counts.total(),
        answered: report.counts.answered,
    }
}
