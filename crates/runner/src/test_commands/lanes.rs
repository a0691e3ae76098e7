//! Turns the plan's tests into commands, and into lanes that say which command starts next.
//!
//! An Antithesis test template is a folder of programs, whose prefixes say when they run
//! (antithesis.com/docs/test_templates/test_composer_reference). A run is one timeline:
//!
//! 1. One `first_` command runs alone.
//! 2. With the faults runs either one `singleton_driver_`, or the `parallel_driver_` and
//!    `serial_driver_` commands, of which a serial one runs alone. `anytime_` commands run beside them.
//! 3. One `eventually_` command kills those and runs, or one `finally_` command waits for them.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::time::Duration;

use base::{NodeId, Rng, Seed, Time};
use sut::RunError;

use super::outcome::Omissions;
use crate::extension::command_host::CommandHost;
use crate::extension::hook::HookStage;
use crate::plan::test_commands::{PlannedTest, TestSource};
use crate::run_folder::folder::Folder;

const TEMPLATES: &str = "/opt/antithesis/test/v1";

const PREFIXES: [(&str, CommandKind); 7] = [
    ("first_", CommandKind::First),
    ("parallel_driver_", CommandKind::Parallel),
    ("serial_driver_", CommandKind::Serial),
    ("singleton_driver_", CommandKind::Singleton),
    ("anytime_", CommandKind::Anytime),
    ("eventually_", CommandKind::Eventually),
    ("finally_", CommandKind::Finally),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum CommandKind {
    /// A `command` of the plan.
    Plain,
    First,
    Parallel,
    Serial,
    Singleton,
    Anytime,
    Eventually,
    Finally,
}

pub(super) struct TestCommand {
    /// Unique in the run.
    pub name: String,
    /// The index of its table in the plan.
    pub test: usize,
    pub service: Option<String>,
    /// The node that goes down with that service.
    pub node: Option<NodeId>,
    pub program: TestProgram,
    kind: CommandKind,
    pub is_chosen: bool,
    /// The latest start of a run that has passed.
    last_pass: Option<Time>,
    longest_pass: Option<Duration>,
    /// Of its last pass before the faults.
    pub baseline: Option<Omissions>,
    pub was_interrupted: bool,
}

pub(super) enum TestProgram {
    /// A template of the plan.
    Shell(String),
    File(String),
}

impl TestCommand {
    fn new(name: String, test: usize, service: Option<String>, program: TestProgram, kind: CommandKind) -> TestCommand {
        TestCommand {
            name,
            test,
            service,
            node: None,
            program,
            kind,
            is_chosen: false,
            last_pass: None,
            longest_pass: None,
            baseline: None,
            was_interrupted: false,
        }
    }

    pub fn note_pass(&mut self, start: Time, end: Time) {
        self.last_pass = self.last_pass.max(Some(start));
        self.longest_pass = self.longest_pass.max(Some(end.since(start)));
    }

    /// When a run must be over if the system works from `recovered` on. Runs vary, so it gets twice
    /// the time that it has ever needed.
    pub fn latest_end(&self, recovered: Time) -> Time {
        self.longest_pass.map_or(Time::MAX, |longest| recovered + 2 * longest)
    }

    pub fn file_name(&self) -> String {
        self.name.replace(|c: char| !c.is_alphanumeric() && !"._@-".contains(c), "-")
    }
}

/// A sequence of commands, of which `copies` run at once.
pub(super) struct Lane {
    pub test: usize,
    pub stage: HookStage,
    pub kind: LaneKind,
    /// The indexes of the commands in one round.
    pub commands: Vec<usize>,
    copies: usize,
    /// What is left of this round, the next command last.
    round: Vec<usize>,
    /// Until when the copies that have ended wait.
    pauses: Vec<Time>,
    rng: Rng,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LaneKind {
    Once,
    /// Each round has a new order.
    Repeated,
    /// Repeats until its command passes.
    Retry {
        deadline: Time,
    },
    Eventually,
    Finally,
}

impl Lane {
    fn new(test: usize, stage: HookStage, kind: LaneKind, commands: Vec<usize>, copies: usize, rng: &mut Rng) -> Lane {
        let mut rng = Seed(rng.below(u64::MAX)).rng();
        let mut round = commands.clone();
        rng.shuffle(&mut round);
        Lane { test, stage, kind, commands, copies, round, pauses: Vec::new(), rng }
    }

    pub fn has_next(&self) -> bool {
        !self.round.is_empty()
    }

    /// Takes the next command if it may start beside those of the lane that are `running`. The order
    /// depends only on the seed.
    pub fn take_next(
        &mut self,
        now: Time,
        running: &[usize],
        all: &[TestCommand],
        is_up: &dyn Fn(&TestCommand) -> bool,
    ) -> Option<usize> {
        let next = *self.round.last()?;
        let has_serial = running.iter().chain([&next]).any(|it| all[*it].kind == CommandKind::Serial);
        self.pauses.retain(|end| now < *end);
        if running.len() + self.pauses.len() >= if has_serial { 1 } else { self.copies } || !is_up(&all[next]) {
            return None;
        }
        self.round.pop();
        if self.round.is_empty() && self.kind == LaneKind::Repeated {
            self.round.clone_from(&self.commands);
            self.rng.shuffle(&mut self.round);
        }
        Some(next)
    }

    pub fn pause_until(&mut self, next_start: Time) {
        self.pauses.push(next_start);
    }

    /// Schedules another attempt if the last one has failed before the deadline, and says so.
    pub fn retry(&mut self, failed_at: Time) -> bool {
        if matches!(self.kind, LaneKind::Retry { deadline } if failed_at < deadline) {
            self.round.clone_from(&self.commands);
        }
        self.has_next()
    }
}

/// The commands and lanes of all tests. `eventually_` and `finally_` come last: they may destroy data.
pub(super) fn from_tests(
    tests: &[PlannedTest],
    seed: Seed,
    host: &mut dyn CommandHost,
    folder: &Folder,
) -> Result<(Vec<TestCommand>, Vec<Lane>), RunError> {
    let mut commands = Vec::new();
    let mut lanes = Vec::new();
    for (index, test) in tests.iter().enumerate() {
        let rng = &mut seed.derive(&test.name).rng();
        let first = commands.len();
        let command = |name: &str, service: &Option<String>, program, kind| {
            let name = match service {
                Some(service) if test.services.len() > 1 => format!("{name}@{service}"),
                _ => name.into(),
            };
            TestCommand::new(name, index, service.clone(), program, kind)
        };
        match &test.source {
            TestSource::Command { line, when, repeats } => {
                for service in &test.services {
                    let kind = if *repeats { LaneKind::Repeated } else { LaneKind::Once };
                    lanes.push(Lane::new(index, *when, kind, vec![commands.len(); test.copies], test.copies, rng));
                    commands.push(command(&test.name, service, TestProgram::Shell(line.clone()), CommandKind::Plain));
                }
            }
            TestSource::Templates { names, .. } => {
                let chosen = rng.below(names.len() as u64) as usize;
                for (number, template) in names.iter().enumerate() {
                    let start = commands.len();
                    let label = Path::new(template).file_name().unwrap_or_default().to_string_lossy();
                    for service in &test.services {
                        let (path, files) =
                            list_template(template, service.as_deref(), host, folder).map_err(RunError::Unavailable)?;
                        commands.extend(files.into_iter().map(|(file, kind)| {
                            command(
                                &format!("{label}/{file}"),
                                service,
                                TestProgram::File(format!("{path}/{file}")),
                                kind,
                            )
                        }));
                    }
                    let kinds = Vec::from_iter((start..commands.len()).map(|it| (it, commands[it].kind)));
                    let timeline = timeline(index, &kinds, test.copies, rng);
                    if !timeline.iter().any(|lane| lane.stage == HookStage::During) {
                        let text = format!(
                            "`tests.{}` finds no driver and no `anytime_` command in the template `{template}`",
                            test.name
                        );
                        return Err(RunError::Unavailable(text));
                    }
                    if number == chosen {
                        lanes.extend(timeline);
                    }
                }
            }
        }
        for later in first..commands.len() {
            if commands[..later].iter().any(|earlier| earlier.name == commands[later].name) {
                commands[later].name += &format!("@{}-{later}", test.name);
            }
        }
    }
    lanes.iter().flat_map(|lane| &lane.commands).for_each(|index| commands[*index].is_chosen = true);
    commands.iter_mut().for_each(|command| command.node = command.service.as_ref().and_then(|it| host.node_of(it)));
    lanes.sort_by_key(|lane| matches!(lane.kind, LaneKind::Eventually | LaneKind::Finally));
    Ok((commands, lanes))
}

/// The folder of a template where it runs, and its commands. A service need not have it.
fn list_template(
    template: &str,
    service: Option<&str>,
    host: &mut dyn CommandHost,
    folder: &Folder,
) -> Result<(String, Vec<(String, CommandKind)>), String> {
    let Some(service) = service else { return Ok((template.into(), list_commands(Path::new(template), template)?)) };
    let path = format!("{TEMPLATES}/{template}");
    let copy = folder.file("template");
    let listed = host
        .copy_from_service(service, &path, &copy)
        .and_then(|exists| if exists { list_commands(&copy, &path) } else { Ok(Vec::new()) });
    let _ = fs::remove_dir_all(copy);
    Ok((path, listed.map_err(|why| format!("in the service `{service}`: {why}"))?))
}

fn list_commands(folder: &Path, shown_as: &str) -> Result<Vec<(String, CommandKind)>, String> {
    let mut commands = Vec::new();
    for entry in
        fs::read_dir(folder).map_err(|error| format!("the template `{shown_as}` cannot be read: {error}"))?.flatten()
    {
        let name = entry.file_name().to_string_lossy().into_owned();
        let Some((_, kind)) = PREFIXES.iter().find(|(prefix, _)| name.starts_with(prefix)) else { continue };
        // A symbolic link is not followed, and has every permission.
        match entry.metadata() {
            Ok(file) if file.is_dir() => {}
            Ok(file) if file.permissions().mode() & 0o111 != 0 => commands.push((name, *kind)),
            _ => return Err(format!("`{shown_as}/{name}` is not executable; `chmod +x` it")),
        }
    }
    commands.sort_by(|one, other| one.0.cmp(&other.0));
    Ok(commands)
}

/// Chooses the lanes of one timeline from the commands of a template, given by index and kind.
fn timeline(test: usize, commands: &[(usize, CommandKind)], copies: usize, rng: &mut Rng) -> Vec<Lane> {
    use CommandKind::{Anytime, Eventually, Finally, First, Parallel, Serial, Singleton};
    let all = |kinds: &[CommandKind]| Vec::from_iter(commands.iter().copied().filter(|(_, kind)| kinds.contains(kind)));
    let mut one = |kinds: &[CommandKind]| Some(all(kinds)).filter(|all| !all.is_empty()).map(|all| *rng.pick(&all));
    let first = one(&[First]);
    let driver = one(&[Parallel, Serial, Singleton]);
    let last = one(&[Eventually, Finally]);
    // Enough parallel drivers are in a round to overlap between two serial ones.
    let in_round = |(index, kind)| vec![index; if kind == Parallel { 2 * copies } else { 1 }];
    let round = |kinds| Vec::from_iter(all(kinds).into_iter().flat_map(in_round));
    let mut lanes = vec![
        (HookStage::Before, LaneKind::Once, Vec::from_iter(first.map(|(index, _)| index)), 1),
        match driver {
            Some((index, Singleton)) => (HookStage::During, LaneKind::Once, vec![index], 1),
            _ => (HookStage::During, LaneKind::Repeated, round(&[Parallel, Serial]), copies),
        },
    ];
    lanes.extend(all(&[Anytime]).into_iter().map(|(index, _)| (HookStage::During, LaneKind::Repeated, vec![index], 1)));
    lanes.extend(last.map(|(index, kind)| {
        (HookStage::After, if kind == Finally { LaneKind::Finally } else { LaneKind::Eventually }, vec![index], 1)
    }));
    lanes.retain(|(_, _, commands, _)| !commands.is_empty());
    lanes
        .into_iter()
        .map(|(stage, kind, commands, copies)| Lane::new(test, stage, kind, commands, copies, rng))
        .collect()
}

/// A `finally_` command runs only if a fault has killed no command of its template.
pub(super) fn skip_finally(lanes: &mut Vec<Lane>, commands: &mut [TestCommand]) {
    let was_interrupted = |test| commands.iter().any(|command| command.test == test && command.was_interrupted);
    let skipped =
        Vec::from_iter(lanes.extract_if(.., |lane| lane.kind == LaneKind::Finally && was_interrupted(lane.test)));
    skipped.into_iter().flat_map(|lane| lane.commands).for_each(|index| commands[index].is_chosen = false);
}

pub(super) fn is_repeated(lanes: &[Lane], command: usize) -> bool {
    lanes.iter().any(|lane| lane.kind == LaneKind::Repeated && lane.commands.contains(&command))
}

/// A lane for each repeated command that must show that it works again: it has not passed since the
/// last heal, or a failure after that pass may have been excused.
pub(super) fn retries(
    lanes: &[Lane],
    commands: &[TestCommand],
    tests: &[PlannedTest],
    healed: Time,
    deadline: Time,
) -> Vec<Lane> {
    let is_needed = |index: &usize| {
        let TestCommand { test, last_pass, .. } = commands[*index];
        is_repeated(lanes, *index) && (last_pass < Some(healed) || tests[test].may_fail)
    };
    let lane = |index: usize| {
        Lane::new(
            commands[index].test,
            HookStage::After,
            LaneKind::Retry { deadline },
            vec![index],
            1,
            &mut Seed(0).rng(),
        )
    };
    (0..commands.len()).filter(is_needed).map(lane).collect()
}
