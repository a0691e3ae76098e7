//! `assize sim`: runs reference protocols in the deterministic simulator. This file chooses among
//! the six modes and implements two of them: the seed search, which shrinks and saves the first
//! counterexample, and `--replay`. The others are submodules.

use std::io::IsTerminal;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use ::sim::Transcript;
use ::sim::explore::{Case, Finding, HistoryVerdict, Level, Run, Scope, SearchSubject, ShrinkResult, shrink};
use base::escape::shell_word;
use base::io_error;
use base::units::{parse_duration, show_count, show_duration};
use local_backend::simulated::search::{SearchResult, SimulationSearch};
use reference_system::ObjectWorkload;
use reference_system::ReferenceProtocol;
use reference_system::built_in::PROTOCOLS;
use run::Stop;
use runner::folder::{create_private_folder, create_runs_folder};
use terminal::exit::{CliResult, Exit, stop_on_signals, unwritable, usage, write_file};

mod bugs;
mod byzantine;
mod exhaustive;
mod options;
mod page;
mod spread;

pub use options::SimOptions;

const DEFAULT_PROTOCOL: &str = "raft-kv";

/// How many simulated events shrinking may use: about two seconds.
const SHRINK_BUDGET_EVENTS: u64 = 4_000_000;

/// A longer trace is printed without its middle. `--replay` prints all of it.
const MAX_TRACE_LINES: usize = 60;

/// Runs the mode that the options choose.
pub fn command(options: &SimOptions) -> CliResult {
    match &options.replay {
        _ if options.exhaustive.exhaustive => exhaustive::command(options),
        Some(file) => replay(file, options),
        None if options.bugs => bugs::command(options),
        None if options.liars => byzantine::command(options),
        None if options.spread => spread::command(options),
        None if options.table.is_some() => Err(usage("`--table` goes with `--bugs` or `--liars`")),
        None => seed_search(options),
    }
}

fn seed_search(options: &SimOptions) -> CliResult {
    let info = find(options.protocol.as_deref().unwrap_or(DEFAULT_PROTOCOL))?;
    if let Some(master) = &options.spark {
        return crate::python::sim(master, info.name, options);
    }
    let stop = stop_on_signals()?;
    let target = with_workload(info, options.workload.as_deref(), options.bug.as_deref())?;
    let search = new_search(&target, info, options, options.bug.as_deref(), &stop)?;
    let search = SimulationSearch { runs: options.times.unwrap_or(u64::MAX), ..search };
    let live = std::io::stderr().is_terminal() && !options.json;
    let result = search
        .run(&mut |result| {
            if live {
                eprint!("\r\x1b[K{}", progress(info, result));
            }
        })
        .map_err(usage)?;
    if live {
        eprint!("\r\x1b[K");
    }
    if !options.json {
        println!("{}", statistics(info.name, &result));
        result.missed(info.marks).iter().for_each(|name| println!("  never: {name}"));
    }
    match &result.found {
        None => {
            let files = OutputFiles::create(info, options)?;
            let title = title(info, options);
            let report = page::SearchReport { title: &title, result: &result, marks: info.marks, found: None };
            let page = page::write(files.page, &report)?;
            if options.json {
                println!("{}", json(info, &result, None));
            } else {
                println!("{}", verdict_without_finding(&result));
                println!("  report in {}", page.display());
            }
            Ok(match result.undecided {
                _ if stop.is_set() => Exit::Interrupted,
                _ if result.runs == 0 => Exit::Unknown,
                0 => Exit::Success,
                _ => Exit::Unknown,
            })
        }
        Some((case, finding)) => report_finding(info, &target, (case, finding), &result, options, &stop),
    }
}

/// The verdict of a search that found no counterexample.
fn verdict_without_finding(result: &SearchResult) -> String {
    match result.undecided {
        0 if result.runs == 0 => "UNKNOWN · no run came to its end in this time; give it more with `--for`".into(),
        0 => "VALID · nothing was found".into(),
        undecided => format!(
            "UNKNOWN · nothing was found, but the checker could not decide {} of {} runs and futures",
            show_count(undecided),
            show_count(result.runs + result.futures),
        ),
    }
}

/// Where a seed search writes its counterexample and its report.
struct OutputFiles {
    case: PathBuf,
    page: PathBuf,
}

impl OutputFiles {
    /// Uses `--save` if it was given, and otherwise creates a folder under `runs`.
    fn create(info: &ReferenceProtocol, options: &SimOptions) -> CliResult<OutputFiles> {
        if let Some(case) = &options.save {
            return Ok(OutputFiles { case: case.clone(), page: case.with_extension("html") });
        }
        let chosen = options.workload.iter().chain(&options.bug).map(|name| format!("-{name}")).collect::<String>();
        let folder = Path::new("runs").join(format!("sim-{}{chosen}-{}", info.name, options.seed));
        set_aside(&folder).map_err(|error| unwritable(&folder, error))?;
        create_output_folder(&folder)?;
        Ok(OutputFiles { case: folder.join("case.json"), page: folder.join("report.html") })
    }
}

/// Creates a folder in `runs`, unless an earlier search has left it.
fn create_output_folder(folder: &Path) -> CliResult<()> {
    if folder.is_dir() {
        return Ok(());
    }
    let created = create_runs_folder(Path::new("runs")).and_then(|()| create_private_folder(folder));
    created.map_err(|error| unwritable(folder, error))
}

/// Renames the folder if it holds a counterexample, which this search would overwrite.
fn set_aside(folder: &Path) -> std::io::Result<()> {
    let mut numbered = (1..).map(|number| PathBuf::from(format!("{}.{number}", folder.display())));
    if folder.join("case.json").exists()
        && let Some(free) = numbered.find(|path| !path.exists())
    {
        std::fs::rename(folder, &free)?;
        eprintln!("note: the earlier counterexample is now in {}", free.display());
    }
    Ok(())
}

fn title(info: &ReferenceProtocol, options: &SimOptions) -> String {
    let bug = options.bug.as_ref().map_or(String::new(), |bug| format!(" with the bug `{bug}`"));
    format!("Seed search in {}{bug}, from seed {} on", info.name, options.seed)
}

/// The progress line of a seed search.
fn progress(info: &ReferenceProtocol, result: &SearchResult) -> String {
    let missed = result.missed(info.marks);
    let seconds = result.took.as_secs_f64().max(1e-9);
    format!(
        "{}: {} runs, {} events/s, {} edges; {} of {} rare paths not taken{}",
        info.name,
        show_count(result.runs),
        show_count((result.events as f64 / seconds) as u64),
        show_count(result.edges as u64),
        missed.len(),
        info.marks.len(),
        missed.first().map_or(String::new(), |first| format!(", as: {first}")),
    )
}

/// Pairs the protocol with `workload`, else with the workload that reveals `bug`, else its default.
fn with_workload(
    info: &'static ReferenceProtocol,
    workload: Option<&str>,
    bug: Option<&str>,
) -> CliResult<ObjectWorkload> {
    let revealing = || bug.and_then(|bug| ObjectWorkload::workload_of(info, bug));
    let workload = workload.or_else(revealing).unwrap_or(info.workload);
    ObjectWorkload::new(info, workload).map_err(usage)
}

fn new_search<'a>(
    target: &'a ObjectWorkload,
    info: &'static ReferenceProtocol,
    options: &SimOptions,
    bug: Option<&str>,
    stop: &'a Stop,
) -> CliResult<SimulationSearch<'a>> {
    let mut scope = Scope::default();
    if options.whole {
        scope.level = Level::Triggers;
    }
    if !options.nodes.is_empty() {
        scope.nodes = options.nodes.clone();
    }
    scope.parameters.extend(options.set.iter().cloned());
    if let Some(bug) = bug {
        scope.parameters.insert("bug".into(), bug.into());
        // Only liveness bugs need the calm phase at the end of a run; safety bugs show long before.
        let by_progress = |planted: &&proto::Bug| planted.name == bug && planted.caught_by.contains("progress");
        if !info.bugs.iter().any(|planted| by_progress(&planted)) {
            scope.calm = Duration::ZERO;
        }
    }
    let time = options.time.as_deref().map(|text| parse_duration(text).map_err(usage)).transpose()?;
    let time = time.unwrap_or(if options.times.is_some() || options.until_marks {
        Duration::MAX
    } else {
        Duration::from_secs(10)
    });
    Ok(SimulationSearch {
        specimen: target,
        scope,
        first_seed: options.seed,
        runs: u64::MAX,
        time,
        cpu: Duration::MAX,
        until_marks: options.until_marks,
        threads: options.threads(),
        stop,
    })
}

/// The protocol of this name, or the only one whose name begins with it: `raft`.
fn find(name: &str) -> CliResult<&'static ReferenceProtocol> {
    let mut prefix_matches = PROTOCOLS.iter().filter(|info| info.name.starts_with(name));
    let only = prefix_matches.next().filter(|_| prefix_matches.next().is_none());
    reference_system::built_in::find_protocol(name).or(only).ok_or_else(|| {
        let known: Vec<&str> = PROTOCOLS.iter().map(|info| info.name).collect();
        usage(format!("there is no protocol `{name}`; there are {}", known.join(", ")))
    })
}

/// The protocol that the options name, or else all.
fn chosen_protocols(options: &SimOptions) -> CliResult<Vec<&'static ReferenceProtocol>> {
    Ok(match &options.protocol {
        Some(name) => vec![find(name)?],
        None => PROTOCOLS.iter().collect(),
    })
}

/// Shrinks the counterexample, saves it and prints it.
fn report_finding(
    info: &'static ReferenceProtocol,
    target: &ObjectWorkload,
    (case, finding): (&Case, &Finding),
    result: &SearchResult,
    options: &SimOptions,
    stop: &Stop,
) -> CliResult {
    let OutputFiles { case: file, page } = OutputFiles::create(info, options)?;
    // Saved before shrinking, so that Ctrl-C loses nothing.
    save_case(&file, info, target, case)?;
    if !options.json {
        println!("INVALID · {}: {}", finding.by, finding.sentence);
    }
    let began = Instant::now();
    let shrunk = shrink(case, finding, target, SHRINK_BUDGET_EVENTS, &|| stop.is_set()).map_err(usage)?;
    let took = began.elapsed();
    save_case(&file, info, target, &shrunk.case)?;
    // Shrinking changes the values and the servers that the sentence names.
    let finding = shrunk.run.finding.as_ref().unwrap_or(finding);
    let found = Some((finding, &shrunk, file.as_path()));
    let page =
        page::write(page, &page::SearchReport { title: &title(info, options), result, marks: info.marks, found })?;
    if options.json {
        println!("{}", json(info, result, Some((case, finding))));
    } else {
        println!(
            "  seed {}, shrunk in {} runs and {} to {}",
            case.seed,
            shrunk.tries,
            show_duration(took),
            size(&shrunk),
        );
        if stop.is_set() {
            println!("  interrupted: there may be a shorter counterexample");
        }
        print_trace(&shrunk);
        let drawn = if shrunk.run.steps.is_empty() { "" } else { " and diagram" };
        println!("  report{drawn} in {}", page.display());
        println!("  $ assize sim --replay {}", shell_word(&file.to_string_lossy()));
    }
    Ok(Exit::Invalid)
}

fn size(shrunk: &ShrinkResult) -> String {
    let ShrinkResult { case, run, .. } = shrunk;
    match run.steps.len() {
        0 => format!("{} servers, {} clients, {} faults", case.nodes, case.clients, run.acts.len()),
        steps => format!("{steps} steps of {} servers", case.nodes),
    }
}

fn print_trace(shrunk: &ShrinkResult) {
    let lines = &shrunk.run.story;
    println!("          ms");
    let hidden = lines.len().saturating_sub(MAX_TRACE_LINES);
    lines.iter().take(MAX_TRACE_LINES / 4).for_each(|line| println!("  {line}"));
    if hidden > 0 {
        println!("              ... {hidden} lines more ...");
    }
    lines.iter().skip(MAX_TRACE_LINES / 4 + hidden).for_each(|line| println!("  {line}"));
    if let Some(finding) = &shrunk.run.finding {
        println!("  ⇒ {}: {}", finding.by, finding.sentence);
    }
}

/// The file that `--replay` reads.
#[derive(serde::Serialize, serde::Deserialize)]
struct CaseFile {
    format: u32,
    #[serde(rename = "specimen")]
    protocol: String,
    /// The workload, unless it is the protocol's own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    workload: Option<String>,
    case: Case,
}

const CASE_FORMAT: u32 = 2;

fn save_case(file: &Path, info: &ReferenceProtocol, target: &ObjectWorkload, case: &Case) -> CliResult<()> {
    let workload = Some(target.workload().name).filter(|name| *name != info.workload).map(str::to_string);
    let saved = CaseFile { format: CASE_FORMAT, protocol: info.name.into(), workload, case: case.clone() };
    let text = serde_json::to_string_pretty(&saved).map_err(|error| Exit::Bug.error(error))?;
    write_file(file, text)
}

fn replay(file: &Path, options: &SimOptions) -> CliResult {
    let case_in_folder = file.join("case.json");
    let file = if case_in_folder.exists() { &case_in_folder } else { file };
    let text = base::text::read(file).map_err(|error| Exit::NoInput.error(io_error::at(file, error)))?;
    let bad_data = |what: String| Exit::BadData.error(format!("{}: {what}", file.display()));
    let saved: CaseFile = serde_json::from_str(&text).map_err(|error| bad_data(error.to_string()))?;
    if saved.format != CASE_FORMAT {
        return Err(bad_data(format!("written in format {}; this assize reads format {CASE_FORMAT}", saved.format)));
    }
    saved.case.validate().map_err(bad_data)?;
    let info = find(&saved.protocol)?;
    let level = if options.full { Transcript::Full } else { Transcript::Kinds };
    let target = with_workload(info, saved.workload.as_deref(), None)?;
    let run = saved.case.run(&target, level).map_err(bad_data)?;
    if options.step && (!std::io::stdin().is_terminal() || run.steps.is_empty()) {
        eprintln!("warning: `--step` is ignored: it needs a terminal, and a case that was shrunk to steps");
    }
    if options.step && std::io::stdin().is_terminal() && !run.steps.is_empty() {
        step_through(&run);
    } else {
        run.story.iter().for_each(|line| println!("{line}"));
    }
    println!("{} events, trace {:016x}", show_count(run.events), run.hash);
    let verdict = match (run.finding, run.undecided) {
        (Some(finding), _) => HistoryVerdict::Broken(finding),
        (None, Some(history)) => target.judge_patiently(&history),
        (None, None) => HistoryVerdict::Holds,
    };
    match verdict {
        HistoryVerdict::Broken(finding) => {
            println!("INVALID · {}: {}", finding.by, finding.sentence);
            Ok(Exit::Invalid)
        }
        HistoryVerdict::Undecided => {
            println!("UNKNOWN · nothing was found, but the checker could not decide the history");
            Ok(Exit::Unknown)
        }
        HistoryVerdict::Holds => {
            println!("VALID · nothing was found");
            Ok(Exit::Success)
        }
    }
}

/// Shows one step after another, each when Enter is pressed.
fn step_through(run: &Run) {
    for (number, step) in run.steps.iter().enumerate() {
        println!("step {} of {}", number + 1, run.steps.len());
        step.lines.iter().for_each(|line| println!("{line}"));
        if std::io::stdin().read_line(&mut String::new()).is_err() {
            return;
        }
    }
}

fn statistics(name: &str, result: &SearchResult) -> String {
    let seconds = result.took.as_secs_f64().max(1e-9);
    format!(
        "{name}: {} runs and {} futures in {}; {} events, {} events/s; {:.0} simulated seconds, {:.0} per CPU-second; {} operations; {} edges between states",
        show_count(result.runs),
        show_count(result.futures),
        show_duration(result.took),
        show_count(result.events),
        show_count((result.events as f64 / seconds) as u64),
        result.simulated.as_secs_f64(),
        result.simulated.as_secs_f64() / result.cpu.as_secs_f64().max(1e-9),
        show_count(result.operations),
        show_count(result.edges as u64),
    )
}

fn json(info: &ReferenceProtocol, result: &SearchResult, found: Option<(&Case, &Finding)>) -> String {
    let found = found.map(
        |(case, finding)| serde_json::json!({ "seed": case.seed, "by": finding.by, "sentence": finding.sentence }),
    );
    serde_json::json!({
        "specimen": info.name,
        "verdict": match (&found, result.undecided) {
            (Some(_), _) => "invalid",
            (None, 0) if result.runs > 0 => "valid",
            (None, _) => "unknown",
        },
        "undecided": result.undecided,
        "runs": result.runs,
        "futures": result.futures,
        "events": result.events,
        "messages": result.messages,
        "operations": result.operations,
        "simulated_seconds": result.simulated.as_secs_f64(),
        "seconds": result.took.as_secs_f64(),
        "cpu_seconds": result.cpu.as_secs_f64(),
        "edges": result.edges,
        "never": result.missed(info.marks),
        "found": found,
    })
    .to_string()
}
