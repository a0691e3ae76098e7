//! Runs the plan's `[tests]` on a [`CommandHost`], and records each run for the oracle.
//!
//! - `lanes`: which commands there are, and which may start next.
//! - `running`: one process, and its time limits.
//! - `outcome`: what a run has shown, by its exit code, its output and its JUnit file.
//! - `junit_file`, `log`: the files of a run.
//! - `sdk`: the files through which programs report to the Antithesis SDKs.
//!
//! Lanes of the stage `During` run side by side. Those of other stages run one after another.

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use base::{NodeId, Seed, Time};
use sut::RunError;

pub(crate) use self::junit_file::lock_shared_files;
use self::lanes::{Lane, LaneKind, TestCommand, TestProgram};
pub(crate) use self::log::remove_temporary_files;
use self::outcome::{CommandEnd, CommandReport};
use self::running::RunningTest;
pub use self::sdk::SdkMount;
use self::sdk::SdkOutput;
use crate::command_host::{CommandHost, HostCommand, in_shell};
use crate::folder::Folder;
use crate::oracles::test_cases;
use crate::oracles::test_runs::{TestOutcome, TestRecord, TestRun};
use crate::plan::test_commands::{PlannedTest, TestProgress, TestSource, TestStage};
use crate::plan::{RecoverySettings, RunPlan};

mod junit_file;
mod lanes;
mod log;
mod outcome;
mod running;
mod sdk;

const SDK_POLL_INTERVAL: Duration = Duration::from_millis(100);
const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);

/// When faults have ended. [`Time::MAX`] stands for one that is in force.
#[derive(Clone, Debug, Default)]
pub(crate) struct Outages {
    last_fault: Option<Time>,
    /// Of the faults that took each node down.
    nodes: BTreeMap<NodeId, Time>,
}

impl Outages {
    pub fn add(&mut self, down: impl Iterator<Item = NodeId>, end: Time) {
        self.last_fault = self.last_fault.max(Some(end));
        self.nodes.extend(down.map(|node| (node, end)));
    }

    fn of_service(&self, command: &TestCommand) -> Option<Time> {
        self.nodes.get(&command.node?).copied()
    }
}

pub(crate) struct TestScheduler {
    tests: Vec<PlannedTest>,
    progress: TestProgress,
    seed: Seed,
    recovery: RecoverySettings,
    settle: Duration,
    /// The stage at the last poll, and when it began.
    stage: (TestStage, Time),
    is_cancelled: bool,
    /// Both are empty until the templates have been read.
    commands: Vec<TestCommand>,
    lanes: Vec<Lane>,
    running: Vec<RunningTest>,
    started: u64,
    services: Vec<SdkOutput>,
    next_sdk_poll: Time,
    passed: u64,
    /// When progress is shown next. A load shows its own.
    next_progress: Time,
}

/// What one poll works with.
struct PollContext<'a> {
    now: Time,
    outages: &'a Outages,
    host: &'a mut dyn CommandHost,
    folder: &'a Folder,
}

impl TestScheduler {
    /// `None` if the plan has no tests.
    pub fn from_plan(plan: &RunPlan) -> Option<TestScheduler> {
        plan.test_progress.request(TestStage::Idle);
        (!plan.tests.is_empty()).then(|| TestScheduler {
            tests: plan.tests.clone(),
            progress: plan.test_progress.clone(),
            seed: plan.seed.derive("tests"),
            recovery: plan.recovery,
            settle: plan.phases.settle,
            stage: (TestStage::Idle, Time::ZERO),
            is_cancelled: false,
            commands: Vec::new(),
            lanes: Vec::new(),
            running: Vec::new(),
            started: 0,
            services: Vec::new(),
            next_sdk_poll: Time::ZERO,
            passed: 0,
            next_progress: if plan.has_load { Time::MAX } else { Time::ZERO + PROGRESS_INTERVAL },
        })
    }

    /// Records the commands that have ended, and starts those that are due.
    pub fn poll(
        &mut self,
        now: Time,
        outages: &Outages,
        host: &mut dyn CommandHost,
        folder: &Folder,
    ) -> Result<(), RunError> {
        let context = &mut PollContext { now, outages, host, folder };
        if now >= self.next_sdk_poll {
            self.next_sdk_poll = now + SDK_POLL_INTERVAL;
            self.running.iter_mut().try_for_each(|test| test.sdk.collect(folder))?;
            self.services.iter_mut().try_for_each(|service| service.collect(folder))?;
        }
        let Some(stage) = self.progress.pending() else { return Ok(()) };
        if self.is_cancelled {
            self.progress.finish(stage);
            return Ok(());
        }
        if stage != self.stage.0 {
            self.enter(stage, context)?;
        }
        if self.commands.is_empty() && !self.read_commands(context)? {
            return Ok(());
        }
        self.reap(context)?;
        self.start_due(context)?;
        if stage != TestStage::During && self.running.is_empty() && self.current_lanes().next().is_none() {
            self.services.iter_mut().try_for_each(|service| service.collect(folder))?;
            self.progress.finish(stage);
        }
        Ok(())
    }

    /// A line about the runs so far, if one is due.
    pub fn take_progress(&mut self, now: Time) -> Option<String> {
        (now >= self.next_progress && self.started > 0).then(|| {
            self.next_progress = now + PROGRESS_INTERVAL;
            format!("tests: {} started, {} passed, {} running", self.started, self.passed, self.running.len())
        })
    }

    /// Kills the commands, records what they have reported so far, and starts no more.
    pub fn cancel(
        &mut self,
        now: Time,
        outages: &Outages,
        host: &mut dyn CommandHost,
        folder: &Folder,
    ) -> io::Result<()> {
        self.is_cancelled = true;
        let context = &mut PollContext { now, outages, host, folder };
        for test in std::mem::take(&mut self.running) {
            let command = &self.commands[test.command];
            // Containers are removed soon, and a kill in one takes long.
            if let (Ok(id), None) = (&test.id, &command.service) {
                context.host.kill_command(*id);
            }
            let end = test.early_end(outages.of_service(command));
            self.record(test, &end, context)?;
        }
        self.services.iter_mut().try_for_each(|service| service.collect(folder))
    }

    fn enter(&mut self, stage: TestStage, context: &mut PollContext<'_>) -> Result<(), RunError> {
        self.stage = (stage, context.now);
        let recovers_from = if self.recovery.required { context.outages.last_fault } else { None };
        match stage {
            TestStage::Before => self.services = SdkOutput::of_services(context.folder),
            TestStage::Drain => {
                let ends_early =
                    |test: usize| self.lanes.iter().any(|it| it.test == test && it.kind == LaneKind::Eventually);
                for test in self.running.iter_mut().filter(|it| ends_early(self.commands[it.command].test)) {
                    let reason = "it was still running when the `eventually_` command began; raise `phases.load`";
                    test.kill(CommandEnd::Interrupted(reason.into()), context.now);
                }
                if recovers_from.is_some() {
                    let recovered = context.now + self.settle + self.recovery.timeout;
                    for test in &mut self.running {
                        test.recovery_deadline = self.commands[test.command].latest_end(recovered);
                    }
                }
            }
            TestStage::After => {
                lanes::skip_finally(&mut self.lanes, &mut self.commands);
                if let Some(healed) = recovers_from {
                    let deadline = context.now + self.recovery.timeout;
                    let retries = lanes::retries(&self.lanes, &self.commands, &self.tests, healed, deadline);
                    self.lanes.splice(..0, retries);
                }
                self.write_records(context.folder)?;
            }
            TestStage::Idle | TestStage::During => {}
        }
        Ok(())
    }

    /// Returns false while a template waits for `setup_complete`.
    fn read_commands(&mut self, context: &mut PollContext<'_>) -> Result<bool, RunError> {
        let waiting =
            self.tests.iter().find(|it| matches!(it.source, TestSource::Templates { awaits_setup: true, .. }));
        if let Some(test) = waiting.filter(|_| !self.services.iter().any(|service| service.has_completed_setup)) {
            if context.now < self.stage.1 + context.host.deployed().0.info().start_timeout {
                return Ok(false);
            }
            let hint = format!("if none is meant to, set `tests.{}.setup_complete = false`", test.name);
            return Err(RunError::Unavailable(format!(
                "no service has sent `setup_complete` within `system.start_limit`; {hint}"
            )));
        }
        (self.commands, self.lanes) = lanes::from_tests(&self.tests, self.seed, context.host, context.folder)?;
        self.write_records(context.folder)?;
        Ok(true)
    }

    fn write_records(&self, folder: &Folder) -> io::Result<()> {
        let record = |(index, command): (usize, &TestCommand)| TestRecord {
            name: command.name.clone(),
            is_chosen: command.is_chosen,
            may_fail: self.tests[command.test].may_fail,
            repeats: lanes::is_repeated(&self.lanes, index),
            meets_faults: self
                .lanes
                .iter()
                .any(|lane| lane.stage == TestStage::During && lane.commands.contains(&index)),
        };
        folder.write_json(TestRecord::FILE, &Vec::from_iter(self.commands.iter().enumerate().map(record)))
    }

    /// The indexes of the stage's lanes that have commands running or left to start.
    fn current_lanes(&self) -> impl Iterator<Item = usize> {
        let is_busy = |index: usize| self.lanes[index].has_next() || self.running.iter().any(|test| test.lane == index);
        (0..self.lanes.len()).filter(move |index| self.lanes[*index].stage == self.stage.0 && is_busy(*index))
    }

    fn start_due(&mut self, context: &mut PollContext<'_>) -> Result<(), RunError> {
        let at_once = if self.stage.0 == TestStage::During { usize::MAX } else { 1 };
        for lane in Vec::from_iter(self.current_lanes().take(at_once)) {
            let running = Vec::from_iter(self.running.iter().filter(|test| test.lane == lane).map(|test| test.command));
            let is_up = |command: &TestCommand| context.outages.of_service(command) != Some(Time::MAX);
            if let Some(command) = self.lanes[lane].take_next(context.now, &running, &self.commands, &is_up) {
                let test = self.start(lane, command, context)?;
                self.running.push(test);
            }
        }
        Ok(())
    }

    fn start(&mut self, lane: usize, index: usize, context: &mut PollContext<'_>) -> io::Result<RunningTest> {
        self.started += 1;
        let command = &self.commands[index];
        let planned = &self.tests[command.test];
        let (system, site) = context.host.deployed();
        let (sdk, own_folder) = SdkOutput::for_command(context.folder, site, command, self.started)?;
        let words = match &command.program {
            TestProgram::Shell(line) => {
                let line = crate::fixture::command(line, system, site);
                match &planned.junit {
                    Some(source) => in_shell(junit_file::wrap_command(&line, source, &own_folder)),
                    None => in_shell(line),
                }
            }
            TestProgram::File(path) => vec![path.clone()],
        };
        let mut start = HostCommand::new(words, log::output_file(context.folder, command, self.started))?;
        start.env.extend(sdk::variables(&own_folder));
        start.env.push(("ASSIZE_SEED".into(), (self.seed.nth(self.started).0 >> 33).to_string()));
        start.service.clone_from(&command.service);
        Ok(RunningTest {
            id: context.host.start_command(&start),
            lane,
            command: index,
            start: context.now,
            timeout: planned.timeout,
            deadline: context.now + planned.timeout,
            recovery_deadline: match self.lanes[lane].kind {
                LaneKind::Retry { .. } => command.latest_end(context.now + self.recovery.timeout),
                _ => Time::MAX,
            },
            output: start.output,
            sdk,
            kill: None,
        })
    }

    fn reap(&mut self, context: &mut PollContext<'_>) -> io::Result<()> {
        for mut test in std::mem::take(&mut self.running) {
            let outage = context.outages.of_service(&self.commands[test.command]);
            match test.poll(context.now, outage, context.host) {
                Some(end) => self.record(test, &end, context)?,
                None => self.running.push(test),
            }
        }
        Ok(())
    }

    fn record(&mut self, mut test: RunningTest, end: &CommandEnd, context: &PollContext<'_>) -> io::Result<()> {
        let command = &mut self.commands[test.command];
        let lane = &mut self.lanes[test.lane];
        let planned = &self.tests[command.test];
        let mut run = TestRun {
            command: command.name.clone(),
            start_ns: test.start.nanos(),
            end_ns: context.now.nanos(),
            output: log::tail(&test.output),
            is_retry: matches!(lane.kind, LaneKind::Retry { .. }),
            ..TestRun::default()
        };
        let mut report = CommandReport::read(&test.output, planned)?;
        if planned.junit.is_some() {
            let cases = junit_file::read(&test.sdk);
            report.add_junit(&cases);
            test_cases::record(context.folder, &run, &cases.unwrap_or_default())?;
        }
        let has_had_faults = context.outages.last_fault.is_some();
        report.decide(&mut run, end, if has_had_faults { command.baseline } else { None });

        lane.pause_until(context.now + planned.pause);
        command.was_interrupted |= run.outcome == TestOutcome::Interrupted;
        if run.outcome == TestOutcome::Passed {
            self.passed += 1;
            command.note_pass(test.start, context.now);
            if !has_had_faults {
                command.baseline = Some(report.omissions());
            }
        } else if run.is_retry && !self.is_cancelled {
            // A long run may have failed in its first moment, but one that hangs still does so.
            let failed_at = if matches!(end, CommandEnd::TimedOut(_)) { context.now } else { test.start };
            run.has_given_up = !lane.retry(failed_at);
        }

        let how = if run.reason.is_empty() { "passed" } else { &run.reason };
        log::move_to_log(
            &test.output,
            &format!("{:.3} s to {:.3} s: {how}", test.start.seconds(), context.now.seconds()),
        )?;
        test.sdk.collect(context.folder)?;
        test.sdk.remove();
        context.folder.append(TestRun::FILE)?.push(&run)
    }
}
