//! `assize replay`: repeats a run in virtual time, and can stop it at any moment.

use std::path::{Path, PathBuf};
use std::time::Duration;

use base::escape::shell_word;
use base::units::parse_duration;
use clap::Args;
use run::record::RunRecord;
use run::{Event, Folder, PlanSource, RunError, RunRequest};
use runner::RunOptions;
use runner::folder::short_path;
use terminal::exit::{CliResult, Exit, exit_of, stop_on_signals, usage};
use virtual_backend::checkpoints::RunDifference;

use crate::status_line::StatusLine;

pub const HELP: &str = "\
The replay gets a run folder of its own. With `--until`, `nodes/NAME` there has the node's files and logs as they were \
at that moment, its latest system calls in `syscalls.txt`, and its threads in `stacks.txt`. Times are those of the report. Start it in the folder \
where the run was started, or in another checkout of it. The exit code is 2 if the replay differs from the run.

Examples:
  assize replay runs/latest --until 12.3s
  assize replay runs/latest --cause
  assize replay runs/latest";

/// Options of `replay`.
#[derive(Args, Debug)]
pub struct ReplayOptions {
    /// The folder of a run in virtual time
    run: PathBuf,
    /// Stop at this time
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    until: Option<Duration>,
    /// Also write a core file of each process, for gdb. They have all its memory, with any secrets
    #[arg(long, requires = "until")]
    core: bool,
    /// Find when the failure became inevitable, and add that to the run's report
    #[arg(long, conflicts_with = "until")]
    cause: bool,
    /// The time for `--cause`
    #[arg(long = "for", value_name = "DURATION", default_value = "3m", value_parser = parse_duration, requires = "cause")]
    time: Duration,
    /// Where run folders go; replays are kept in the subfolder `replay`
    #[arg(long, value_name = "FOLDER", default_value = "runs")]
    runs: PathBuf,
}

pub fn command(options: &ReplayOptions) -> CliResult {
    let original = Folder::open(&options.run.canonicalize().unwrap_or(options.run.clone())).map_err(RunError::from)?;
    let record: RunRecord = original.read_json("run.json").unwrap_or_default();
    if record.testbed != virtual_backend::NAME {
        return Err(usage("only a run in virtual time can be replayed; run its plan with `--set testbed=virtual`"));
    }
    if options.cause {
        return find_cause(&original, options);
    }
    let (name, text) = crate::run::plan_text(&short_path(&original.file("plan.toml")))?;
    let mut set =
        Vec::from_iter(options.until.map(|until| ("virtual.stop_at".into(), plan::FromValue::literal(&until))));
    set.extend(run::REGISTRY.replay_settings(&text));
    set.extend(options.core.then(|| ("virtual.core_files".into(), "true".into())));
    let plan =
        run::read_plan(&PlanSource { name: &name, text: &text, set: &set, seed: None }).map_err(RunError::Plan)?;
    let stop = stop_on_signals()?;
    let runs = create_replays_folder(options)?;
    let mut line = StatusLine::new();
    let outcome = run::execute(RunRequest::new(plan, &runs, &stop), &mut |event| {
        if let Event::Tick(tick) = event {
            line.show(|| format!("replaying: {:.1} s", tick.at));
        }
    });
    drop(line);
    let (folder, results) = match outcome {
        Err(RunError::Interrupted { folder }) if !stop.is_set() => (folder, None),
        outcome => outcome.map(|results| (results.info.folder.clone(), Some(results)))?,
    };
    let replay = Folder::open(Path::new(&folder)).map_err(RunError::from)?;
    let mut difference = RunDifference::between(&original, &replay)?;
    difference.other_plan = false;
    let exit = match (results, options.until) {
        (None, Some(until)) => {
            print_nodes(&replay, until, options.core);
            // The original run continued past `--until`; that does not count as a difference.
            difference.same |= difference.differ_by_s.is_some_and(|by| by >= until.as_secs_f64());
            Exit::Success
        }
        (results, _) => {
            let (verdict, code) = results.map_or(("unknown", 2), |it| (it.verdict.name(), it.exit_code));
            println!("the run has ended {verdict}: {}", short_path(&replay.file("report.html")));
            exit_of(code)
        }
    };
    crate::run::note_other_versions(&original, &replay);
    if !difference.same {
        println!("the replay is not the same as the run; {difference}");
        return Ok(Exit::Unknown);
    }
    println!("up to there it did the same as the run");
    Ok(exit)
}

fn create_replays_folder(options: &ReplayOptions) -> Result<PathBuf, RunError> {
    Ok(runner::folder::create_runs_subfolder(&options.runs, "replay")?)
}

fn find_cause(run: &Folder, options: &ReplayOptions) -> CliResult {
    let stop = stop_on_signals()?;
    let mut line = StatusLine::new();
    line.show(|| "repeating the run".into());
    let found = explore::find_cause(run, &create_replays_folder(options)?, options.time, &stop, &mut |cause| {
        let (from, to) = cause.jump.unwrap_or_default();
        line.show(|| format!("{} moments tried; it is between {from:.3} s and {to:.3} s", cause.samples.len() - 1));
    });
    drop(line);
    let Some(cause) = found? else {
        let exit = if stop.is_set() { Exit::Interrupted } else { Exit::Unknown };
        return Err(exit.error("there was no time for the first continuations; raise `--for`"));
    };
    run.write_json(report::FailureCause::FILE, &cause).map_err(RunError::from)?;
    runner::analysis::write_reports(&run::REGISTRY, run, ::check::Limit::default(), RunOptions::default())?;
    println!("{}", cause.describe());
    cause.events.iter().for_each(|event| println!("  {}", base::escape::printable_line(event)));
    println!("report  {}", short_path(&run.file("report.html")));
    if let Some((_, to)) = cause.jump
        && cause.is_sharp()
    {
        println!(
            "$ assize replay {} --until {to:.6}s  # the files, calls and stacks there",
            shell_word(&short_path(run.path()))
        );
    }
    Ok(if stop.is_set() { Exit::Interrupted } else { Exit::Success })
}

fn print_nodes(replay: &Folder, until: Duration, has_cores: bool) {
    let nodes = short_path(&replay.file("nodes"));
    println!("stopped at {:.3} s", until.as_secs_f64());
    println!("  files         {nodes}/*/data");
    println!("  logs          {nodes}/*/log");
    println!("  system calls  {nodes}/*/{}", virtual_backend::RECENT_CALLS_FILE);
    println!("  stacks        {nodes}/*/{}", runner::logs::STACKS_FILE);
    if has_cores {
        println!("  core files    {nodes}/*/core.*");
    }
}
