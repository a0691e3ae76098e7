//! The extension for `[tests]`. Its hook runs the commands on a [`CommandHost`], and records each run
//! for the oracle. It also polls the [`TestServer`]s of other extensions.
//!
//! - `lanes`: which commands there are, and which may start next.
//! - `running`: one process, and its time limits.
//! - `outcome`: what a run has shown, by its exit code, its output and its JUnit file.
//! - `addresses`: the variables that tell a command where the nodes are.
//! - `junit_file`, `log`: the files of a run.
//! - `sdk`: the files through which programs report to the Antithesis SDKs.
//!
//! Lanes of the stage `During` run side by side. Those of other stages run one after another.

use std::io;
use std::time::Duration;

use base::{Seed, Time};
use sut::RunError;

pub(crate) use self::junit_file::lock_shared_files;
use self::lanes::{Lane, LaneKind, TestCommand, TestProgram};
pub(crate) use self::log::remove_temporary_files;
use self::outcome::{CommandEnd, CommandReport};
use self::running::RunningTest;
pub use self::sdk::SdkMount;
use self::sdk::SdkOutput;
use crate::backend::fixture;
use crate::extension::command_host::{CommandHost, HostCommand, in_shell};
use crate::extension::fault_control::FaultControl;
use crate::extension::hook::{HookContext, HookStage, HookStatus, Outages, RunHook};
use crate::extension::interface::{Extension, HookInput, TextKind};
use crate::extension::test_server::{TestContext, TestServer, TestStart};
use crate::plan::test_commands::{PlannedTest, SECTION, TestSource};
use crate::run_folder::folder::Folder;
use crate::run_folder::test_cases;
use crate::run_folder::test_runs::{TestOutcome, TestRecord, TestRun};

mod addresses;
mod junit_file;
mod lanes;
mod log;
mod outcome;
mod running;
mod sdk;

const SDK_POLL_INTERVAL: Duration = Duration::from_millis(100);
const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);

/// The entry for `[tests]`, which every registry has.
pub(crate) static EXTENSION: Extension = {
    let mut extension = Extension::new("tests", |input| Box::new(PlannedTest::all_from_plan(input)));
    extension.sections = &[SECTION];
    extension.takes_secrets = true;
    extension.text_kind = |keys| match keys {
        [_, "command"] => Some(TextKind::Command),
        [_, "template"] => Some(TextKind::File),
        _ => None,
    };
    extension.hook = Some(|input| Some(Box::new(TestScheduler::from_input(input)?)));
    extension
};

struct TestScheduler {
    tests: Vec<PlannedTest>,
    seed: Seed,
    requires_recovery: bool,
    recovery_timeout: Duration,
    settle: Duration,
    /// The stage at the last poll, and when it began.
    stage: Option<HookStage>,
    stage_start: Time,
    is_cancelled: bool,
    /// Both are empty until the templates have been read.
    commands: Vec<TestCommand>,
    lanes: Vec<Lane>,
    running: Vec<RunningTest>,
    started: u64,
    servers: Vec<Box<dyn TestServer>>,
    services: Vec<SdkOutput>,
    next_sdk_poll: Time,
    passed: u64,
    /// When progress is shown next.
    next_progress: Time,
}

/// What one poll works with.
struct PollContext<'a> {
    now: Time,
    outages: &'a Outages,
    host: &'a mut dyn CommandHost,
    folder: &'a Folder,
    faults: &'a mut FaultControl,
    notes: &'a mut Vec<String>,
}

impl<'a> PollContext<'a> {
    fn from_hook(context: &'a mut HookContext<'_>) -> Option<PollContext<'a>> {
        let host = context.commands.as_deref_mut()?;
        Some(PollContext {
            now: context.now,
            outages: context.outages,
            host,
            folder: context.folder,
            faults: &mut *context.faults,
            notes: &mut context.progress,
        })
    }

    fn for_servers(&mut self, running: &[RunningTest]) -> TestContext<'_> {
        TestContext {
            now: self.now,
            host: &mut *self.host,
            faults: &mut *self.faults,
            folder: self.folder,
            running: running.iter().map(|test| test.number).collect(),
            notes: &mut *self.notes,
        }
    }

    /// When the last fault ended that took the command's service down.
    fn outage(&self, command: &TestCommand) -> Option<Time> {
        self.outages.of_node(command.node?)
    }
}

impl RunHook for TestScheduler {
    fn phase_name(&self, stage: HookStage) -> &'static str {
        match stage {
            HookStage::Before => "first tests",
            HookStage::During | HookStage::Drain => "waiting for tests",
            HookStage::After => "last tests",
        }
    }

    fn poll(&mut self, stage: Option<HookStage>, context: &mut HookContext<'_>) -> Result<HookStatus, RunError> {
        let no_host = || RunError::Unavailable("this testbed runs no tests".into());
        let status = self.advance(stage, &mut PollContext::from_hook(context).ok_or_else(no_host)?)?;
        context.progress.extend(self.take_progress(context.now));
        Ok(status)
    }

    fn cancel(&mut self, context: &mut HookContext<'_>) -> Result<(), RunError> {
        let Some(mut context) = PollContext::from_hook(context) else { return Ok(()) };
        Ok(self.kill_all(&mut context)?)
    }
}

impl TestScheduler {
    /// `None` if the plan has no tests.
    fn from_input(input: &HookInput<'_>) -> Option<TestScheduler> {
        let tests = input.settings.get::<Vec<PlannedTest>>()?;
        (!tests.is_empty()).then(|| TestScheduler {
            tests: tests.clone(),
            seed: input.seed.derive("tests"),
            requires_recovery: input.requires_recovery,
            recovery_timeout: input.recovery_timeout,
            settle: input.settle,
            stage: None,
            stage_start: Time::ZERO,
            is_cancelled: false,
            commands: Vec::new(),
            lanes: Vec::new(),
            running: Vec::new(),
            started: 0,
            servers: input.settings.test_servers(input),
            services: Vec::new(),
            next_sdk_poll: Time::ZERO,
            passed: 0,
            next_progress: if input.shows_progress { Time::ZERO + PROGRESS_INTERVAL } else { Time::MAX },
        })
    }

    /// Records the commands that have ended, and starts those that are due.
    fn advance(&mut self, stage: Option<HookStage>, context: &mut PollContext<'_>) -> Result<HookStatus, RunError> {
        let PollContext { now, folder, .. } = *context;
        if now >= self.next_sdk_poll {
            self.next_sdk_poll = now + SDK_POLL_INTERVAL;
            self.running.iter_mut().try_for_each(|test| test.sdk.collect(folder))?;
            self.services.iter_mut().try_for_each(|service| service.collect(folder))?;
        }
        let Some(stage) = stage else { return Ok(HookStatus::Finished) };
        if self.stage != Some(stage) {
            self.enter(stage, context)?;
        }
        if self.commands.is_empty() && !self.read_commands(context)? {
            return Ok(HookStatus::Busy);
        }
        self.reap(context)?;
        for server in &mut self.servers {
            server.poll(&mut context.for_servers(&self.running));
        }
        // The next command must not meet the faults that the last one has left.
        if context.faults.has_abandoned_faults() {
            return Ok(HookStatus::Busy);
        }
        self.start_due(context)?;
        if stage != HookStage::During && self.running.is_empty() && self.current_lanes().next().is_none() {
            self.services.iter_mut().try_for_each(|service| service.collect(folder))?;
            return Ok(HookStatus::Finished);
        }
        Ok(HookStatus::Busy)
    }

    /// A line about the runs so far, if one is due.
    fn take_progress(&mut self, now: Time) -> Option<String> {
        (now >= self.next_progress && self.started > 0).then(|| {
            self.next_progress = now + PROGRESS_INTERVAL;
            format!("tests: {} started, {} passed, {} running", self.started, self.passed, self.running.len())
        })
    }

    /// Kills the commands, records what they have reported so far, and starts no more.
    fn kill_all(&mut self, context: &mut PollContext<'_>) -> io::Result<()> {
        self.is_cancelled = true;
        for test in std::mem::take(&mut self.running) {
            let command = &self.commands[test.command];
            // Containers are removed soon, and a kill in one takes long.
            if let (Ok(id), None) = (&test.id, &command.service) {
                context.host.kill_command(*id);
            }
            let end = test.early_end(context.outage(command));
            self.record(test, &end, context)?;
        }
        self.services.iter_mut().try_for_each(|service| service.collect(context.folder))
    }

    fn enter(&mut self, stage: HookStage, context: &mut PollContext<'_>) -> Result<(), RunError> {
        self.stage = Some(stage);
        self.stage_start = context.now;
        let recovers_from = if self.requires_recovery { context.outages.last_fault() } else { None };
        match stage {
            HookStage::Before => self.services = SdkOutput::of_services(context.folder),
            HookStage::Drain => {
                let ends_early =
                    |test: usize| self.lanes.iter().any(|it| it.test == test && it.kind == LaneKind::Eventually);
                for test in self.running.iter_mut().filter(|it| ends_early(self.commands[it.command].test)) {
                    let reason = "it was still running when the `eventually_` command began; raise `phases.load`";
                    test.kill(CommandEnd::Interrupted(reason.into()), context.now);
                }
                if recovers_from.is_some() {
                    let recovered = context.now + self.settle + self.recovery_timeout;
                    for test in &mut self.running {
                        test.recovery_deadline = self.commands[test.command].latest_end(recovered);
                    }
                }
            }
            HookStage::After => {
                lanes::skip_finally(&mut self.lanes, &mut self.commands);
                if let Some(healed) = recovers_from {
                    let deadline = context.now + self.recovery_timeout;
                    let retries = lanes::retries(&self.lanes, &self.commands, &self.tests, healed, deadline);
                    self.lanes.splice(..0, retries);
                }
                self.write_records(context.folder)?;
            }
            HookStage::During => {}
        }
        Ok(())
    }

    /// Returns false while a template waits for `setup_complete`.
    fn read_commands(&mut self, context: &mut PollContext<'_>) -> Result<bool, RunError> {
        let waiting =
            self.tests.iter().find(|it| matches!(it.source, TestSource::Templates { awaits_setup: true, .. }));
        if let Some(test) = waiting.filter(|_| !self.services.iter().any(|service| service.has_completed_setup)) {
            if context.now < self.stage_start + context.host.deployed().0.info().start_timeout {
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
                .any(|lane| lane.stage == HookStage::During && lane.commands.contains(&index)),
        };
        folder.write_json(TestRecord::FILE, &Vec::from_iter(self.commands.iter().enumerate().map(record)))
    }

    /// The indexes of the stage's lanes that have commands running or left to start.
    fn current_lanes(&self) -> impl Iterator<Item = usize> {
        let is_busy = |index: usize| self.lanes[index].has_next() || self.running.iter().any(|test| test.lane == index);
        (0..self.lanes.len()).filter(move |index| Some(self.lanes[*index].stage) == self.stage && is_busy(*index))
    }

    fn start_due(&mut self, context: &mut PollContext<'_>) -> Result<(), RunError> {
        let at_once = if self.stage == Some(HookStage::During) { usize::MAX } else { 1 };
        for lane in Vec::from_iter(self.current_lanes().take(at_once)) {
            let running = Vec::from_iter(self.running.iter().filter(|test| test.lane == lane).map(|test| test.command));
            let is_up = |command: &TestCommand| context.outage(command) != Some(Time::MAX);
            if let Some(command) = self.lanes[lane].take_next(context.now, &running, &self.commands, &is_up) {
                let test = self.start(lane, command, context)?;
                self.running.push(test);
            }
        }
        Ok(())
    }

    fn start(&mut self, lane: usize, index: usize, context: &mut PollContext<'_>) -> Result<RunningTest, RunError> {
        self.started += 1;
        let command = &self.commands[index];
        let planned = &self.tests[command.test];
        ::log::debug!("starting the test `{}`", command.name);
        let (system, site) = context.host.deployed();
        let (sdk, own_folder) = SdkOutput::for_command(context.folder, site, command, self.started)?;
        let words = match &command.program {
            TestProgram::Shell(line) => {
                let line = fixture::command(line, system, site);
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
        if planned.gets_addresses && command.service.is_none() {
            start.env.extend(addresses::variables(system, site));
        }
        start.test = Some(planned.name.clone());
        start.service.clone_from(&command.service);
        let mut served = TestStart { number: self.started, service: command.service.clone(), ..TestStart::default() };
        for server in &mut self.servers {
            server.command_starts(&mut served, &mut context.for_servers(&self.running))?;
        }
        start.env.extend(served.env);
        for (variable, text) in served.scripts {
            sdk.add_script(variable, text)?;
            start.env.push((variable.into(), own_folder.join(variable).display().to_string()));
        }
        Ok(RunningTest {
            id: context.host.start_command(&start),
            number: self.started,
            lane,
            command: index,
            start: context.now,
            timeout: planned.timeout,
            deadline: context.now + planned.timeout,
            recovery_deadline: match self.lanes[lane].kind {
                LaneKind::Retry { .. } => command.latest_end(context.now + self.recovery_timeout),
                _ => Time::MAX,
            },
            output: start.output,
            sdk,
            kill: None,
        })
    }

    fn reap(&mut self, context: &mut PollContext<'_>) -> io::Result<()> {
        for mut test in std::mem::take(&mut self.running) {
            let outage = context.outage(&self.commands[test.command]);
            // A command that has paused its own service can neither heal that nor time out.
            if outage == Some(Time::MAX) && context.now >= test.start + test.timeout {
                context.faults.release(test.number);
            }
            match test.poll(context.now, outage, context.host) {
                Some(end) => self.record(test, &end, context)?,
                None => self.running.push(test),
            }
        }
        Ok(())
    }

    fn record(&mut self, mut test: RunningTest, end: &CommandEnd, context: &mut PollContext<'_>) -> io::Result<()> {
        context.faults.release(test.number);
        self.servers.iter_mut().for_each(|server| server.command_ended(test.number));
        let command = &mut self.commands[test.command];
        let lane = &mut self.lanes[test.lane];
        let planned = &self.tests[command.test];
        let mut run = TestRun {
            command: command.name.clone(),
            start_ns: test.start.nanos(),
            end_ns: context.now.nanos(),
            output: log::tail(&test.output),
            is_retry: matches!(lane.kind, LaneKind::Retry { .. }),
            faults: context.faults.requested_by(test.number),
            refusals: context.faults.take_refusals(test.number),
            ..TestRun::default()
        };
        let mut report = CommandReport::read(&test.output, planned)?;
        if planned.junit.is_some() {
            let cases = junit_file::read(&test.sdk);
            report.add_junit(&cases);
            test_cases::record(context.folder, &run, &cases.unwrap_or_default())?;
        }
        let has_had_faults = context.outages.last_fault().is_some();
        report.decide(&mut run, end, if has_had_faults { command.baseline } else { None });

        ::log::debug!("the test `{}` has ended: {:?}", command.name, run.outcome);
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
