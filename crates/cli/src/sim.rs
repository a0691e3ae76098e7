//! `assize sim`: thousands of whole clusters in virtual time, until one breaks a promise; then its
//! shortest story.

use std::io::IsTerminal;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use ::sim::Transcript;
use ::sim::explore::{Case, Finding, Judgement, Level, Run, Scope, Shrunk, Specimen, shrink};
use base::trouble;
use base::units::{parse_duration, show_count, show_duration};
use run::Stop;
use run::hunt::{Asking, Bag, Hunt};
use system::specimen::{self, SPECIMENS, SpecimenInfo};

use crate::arguments::SimOptions;
use crate::exit::Exit;

mod liars;
mod page;
mod spread;
mod zoo;

/// Events of further runs that shrinking may take: about two seconds.
const SHRINKING: u64 = 4_000_000;

/// A story longer than this is cut in the middle on a terminal; the file has the case, and with it
/// all of it.
const LINES: usize = 60;

/// Hunts, repeats a case, or tries every planted bug.
pub fn command(options: &SimOptions) -> Exit {
    if options.exhaustive.exhaustive {
        return crate::exhaust::command(options);
    }
    let done = match &options.replay {
        Some(file) => replay(file, options),
        None if options.bugs => check_names(options).and_then(|()| zoo::zoo(options)),
        None if options.liars => check_names(options).and_then(|()| liars::liars(options)),
        None if options.spread => spread::spread(options),
        None if options.table.is_some() => Err((Exit::Usage, "`--table` goes with `--bugs` or `--liars`".into())),
        None => hunt(options),
    };
    done.unwrap_or_else(|(exit, message)| {
        eprintln!("error: {message}");
        exit
    })
}

type Done = Result<Exit, (Exit, String)>;

/// Refuses a specimen that does not exist, and a setting without a value.
fn check_names(options: &SimOptions) -> Result<(), (Exit, String)> {
    options.specimen.as_deref().map(find).transpose()?;
    crate::run::overrides(&options.set).map(drop).map_err(|message| (Exit::Usage, message))
}

fn hunt(options: &SimOptions) -> Done {
    let info = find(options.specimen.as_deref().unwrap_or("raft-kv"))?;
    let stop = Stop::on_signals().map_err(|error| (Exit::Unavailable, format!("signals cannot be caught: {error}")))?;
    let asking = asking(info, options.workload.as_deref(), options.bug.as_deref())?;
    let hunt = hunt_of(&asking, info, options, options.bug.as_deref(), &stop)?;
    let hunt = Hunt { runs: options.runs.unwrap_or(u64::MAX), ..hunt };
    let live = std::io::stderr().is_terminal() && !options.json;
    let bag = hunt
        .run(&mut |bag| {
            if live {
                eprint!("\r\x1b[K{}", progress(info, bag));
            }
        })
        .map_err(|error| (Exit::Usage, error))?;
    if live {
        eprint!("\r\x1b[K");
    }
    if options.json {
        println!("{}", json(info, &bag));
    } else {
        println!("{}", figures(info.name, &bag));
        bag.missed(info.marks).iter().for_each(|name| println!("  never: {name}"));
    }
    match &bag.found {
        None => {
            let files = Files::of(info, options)?;
            let title = title(info, options);
            let report = page::SearchReport { title: &title, result: &bag, marks: info.marks, found: None };
            let page = page::write(files.page, &report)?;
            if !options.json {
                println!("{}", silence(&bag));
                println!("  told in {}", page.display());
            }
            Ok(match bag.undecided {
                _ if stop.is_set() => Exit::Interrupted,
                _ if bag.runs == 0 => Exit::Unknown,
                0 => Exit::Success,
                _ => Exit::Unknown,
            })
        }
        Some((case, finding)) => tell(info, &asking, (case, finding), &bag, options, &stop),
    }
}

/// What it means that nothing was found.
fn silence(bag: &Bag) -> String {
    match bag.undecided {
        0 if bag.runs == 0 => "UNKNOWN · no run came to its end in this time; give it more with `--for`".into(),
        0 => "VALID · nothing was found".into(),
        undecided => format!(
            "UNKNOWN · nothing was found, but whether clients saw what they may see is undecided in {} of {} runs and futures",
            show_count(undecided),
            show_count(bag.runs + bag.futures),
        ),
    }
}

/// Where a hunt leaves what a person may want later.
struct Files {
    case: PathBuf,
    page: PathBuf,
}

impl Files {
    /// Beside the case, if it was said where that goes; else in a folder of the hunt's own.
    fn of(info: &SpecimenInfo, options: &SimOptions) -> Result<Files, (Exit, String)> {
        if let Some(case) = &options.save {
            return Ok(Files { case: case.clone(), page: case.with_extension("html") });
        }
        let chosen = options.workload.iter().chain(&options.bug).map(|name| format!("-{name}")).collect::<String>();
        let folder = Path::new("runs").join(format!("sim-{}{chosen}-{}", info.name, options.seed));
        set_aside(&folder)
            .and_then(|()| std::fs::create_dir_all(&folder))
            .map_err(|error| (Exit::Unavailable, trouble::at(&folder, error).to_string()))?;
        Ok(Files { case: folder.join("case.json"), page: folder.join("report.html") })
    }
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

fn title(info: &SpecimenInfo, options: &SimOptions) -> String {
    let bug = options.bug.as_ref().map_or(String::new(), |bug| format!(" with the bug `{bug}`"));
    format!("A hunt in {}{bug}, from seed {} on", info.name, options.seed)
}

/// A line while the hunt goes on.
fn progress(info: &SpecimenInfo, bag: &Bag) -> String {
    let missed = bag.missed(info.marks);
    let seconds = bag.took.as_secs_f64().max(1e-9);
    format!(
        "{}: {} runs, {} events/s, {} edges; {} of {} rare paths not taken{}",
        info.name,
        show_count(bag.runs),
        show_count((bag.events as f64 / seconds) as u64),
        show_count(bag.edges as u64),
        missed.len(),
        info.marks.len(),
        missed.first().map_or(String::new(), |first| format!(", as: {first}")),
    )
}

/// The specimen with clients that ask what was said, or else what reveals the bug, or else what the
/// specimen is for.
fn asking(info: &'static SpecimenInfo, workload: Option<&str>, bug: Option<&str>) -> Result<Asking, (Exit, String)> {
    let revealing = || bug.and_then(|bug| Asking::workload_of(info, bug));
    let workload = workload.or_else(revealing).unwrap_or(info.workload);
    Asking::new(info, workload).map_err(|message| (Exit::Usage, message))
}

fn hunt_of<'a>(
    specimen: &'a Asking,
    info: &'static SpecimenInfo,
    options: &SimOptions,
    bug: Option<&str>,
    stop: &'a Stop,
) -> Result<Hunt<'a>, (Exit, String)> {
    let usage = |message: String| (Exit::Usage, message);
    let mut scope = Scope::default();
    if options.whole {
        scope.level = Level::Triggers;
    }
    if !options.nodes.is_empty() {
        scope.nodes = options.nodes.clone();
    }
    for text in &options.set {
        let (name, value) =
            text.split_once('=').ok_or_else(|| usage(format!("expected `name=value`, not `{text}`")))?;
        scope.parameters.insert(name.trim().into(), value.trim().into());
    }
    if let Some(bug) = bug {
        scope.parameters.insert("bug".into(), bug.into());
        // A bug that costs liveness only is found by `progress`, all others long before.
        let by_progress = |planted: &&proto::Bug| planted.name == bug && planted.caught_by.contains("progress");
        if !info.bugs.iter().any(|planted| by_progress(&planted)) {
            scope.calm = Duration::ZERO;
        }
    }
    let time = options.time.as_deref().map(|text| parse_duration(text).map_err(usage)).transpose()?;
    let threads = options.threads.unwrap_or_else(|| std::thread::available_parallelism().map_or(1, usize::from));
    let time = time.unwrap_or(if options.runs.is_some() || options.until_marks {
        Duration::MAX
    } else {
        Duration::from_secs(10)
    });
    Ok(Hunt {
        specimen,
        scope,
        first_seed: options.seed,
        runs: u64::MAX,
        time,
        cpu: Duration::MAX,
        until_marks: options.until_marks,
        threads,
        stop,
    })
}

/// The specimen of this name, or the only one whose name begins with it: `raft`.
pub fn known(name: &str) -> Option<&'static SpecimenInfo> {
    let mut like = SPECIMENS.iter().filter(|info| info.name.starts_with(name));
    let only = like.next().filter(|_| like.next().is_none());
    specimen::find(name).or(only)
}

fn find(name: &str) -> Result<&'static SpecimenInfo, (Exit, String)> {
    known(name).ok_or_else(|| {
        let known: Vec<&str> = SPECIMENS.iter().map(|info| info.name).collect();
        (Exit::Usage, format!("there is no specimen `{name}`; there are {}", known.join(", ")))
    })
}

/// Shrinks what was found, keeps it and tells it.
fn tell(
    info: &'static SpecimenInfo,
    asking: &Asking,
    (case, finding): (&Case, &Finding),
    bag: &Bag,
    options: &SimOptions,
    stop: &Stop,
) -> Done {
    let Files { case: file, page } = Files::of(info, options)?;
    // Before anything that takes time: whoever has enough of it loses nothing.
    keep(&file, info, asking, case)?;
    if !options.json {
        println!("INVALID · {}: {}", finding.by, finding.sentence);
    }
    let began = Instant::now();
    let shrunk = shrink(case, finding, asking, SHRINKING, &|| stop.is_set()).map_err(|error| (Exit::Usage, error))?;
    let took = began.elapsed();
    keep(&file, info, asking, &shrunk.case)?;
    let found = Some((finding, &shrunk, file.as_path()));
    let page =
        page::write(page, &page::SearchReport { title: &title(info, options), result: bag, marks: info.marks, found })?;
    if !options.json {
        println!(
            "  seed {}, shrunk in {} runs and {} to {}",
            case.seed,
            shrunk.tries,
            show_duration(took),
            size(&shrunk),
        );
        if stop.is_set() {
            println!("  interrupted: there may be a shorter story");
        }
        story(&shrunk);
        let drawn = if shrunk.run.steps.is_empty() { "" } else { " and drawn" };
        println!("  told{drawn} in {}", page.display());
        println!("  $ assize sim --replay {}", file.display());
    }
    Ok(Exit::Invalid)
}

fn size(shrunk: &Shrunk) -> String {
    let Shrunk { case, run, .. } = shrunk;
    match run.steps.len() {
        0 => format!("{} servers, {} clients, {} faults", case.nodes, case.clients, run.acts.len()),
        steps => format!("{steps} steps of {} servers", case.nodes),
    }
}

fn story(shrunk: &Shrunk) {
    let lines = &shrunk.run.story;
    println!("          ms");
    let hidden = lines.len().saturating_sub(LINES);
    lines.iter().take(LINES / 4).for_each(|line| println!("  {line}"));
    if hidden > 0 {
        println!("              ... {hidden} lines more ...");
    }
    lines.iter().skip(LINES / 4 + hidden).for_each(|line| println!("  {line}"));
    if let Some(finding) = &shrunk.run.finding {
        println!("  ⇒ {}: {}", finding.by, finding.sentence);
    }
}

/// A case on disk.
#[derive(serde::Serialize, serde::Deserialize)]
struct Kept {
    format: u32,
    specimen: String,
    /// What clients ask, if it is not what they ask of this specimen anyway.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    workload: Option<String>,
    case: Case,
}

const FORMAT: u32 = 2;

fn keep(file: &Path, info: &SpecimenInfo, asking: &Asking, case: &Case) -> Result<(), (Exit, String)> {
    let workload = Some(asking.workload().name).filter(|name| *name != info.workload).map(str::to_string);
    let kept = Kept { format: FORMAT, specimen: info.name.into(), workload, case: case.clone() };
    let text = serde_json::to_string_pretty(&kept).map_err(|error| (Exit::Bug, error.to_string()))?;
    std::fs::write(file, text).map_err(|error| (Exit::Unavailable, trouble::at(file, error).to_string()))
}

fn replay(file: &Path, options: &SimOptions) -> Done {
    let inside = file.join("case.json");
    let file = if inside.exists() { &inside } else { file };
    let text = std::fs::read_to_string(file).map_err(|error| (Exit::NoInput, trouble::at(file, error).to_string()))?;
    let bad = |what: String| (Exit::BadData, format!("{}: {what}", file.display()));
    let kept: Kept = serde_json::from_str(&text).map_err(|error| bad(error.to_string()))?;
    if kept.format != FORMAT {
        return Err(bad(format!("written in format {}; this assize reads format {FORMAT}", kept.format)));
    }
    let info = find(&kept.specimen)?;
    let level = if options.full { Transcript::Full } else { Transcript::Kinds };
    let asking = asking(info, kept.workload.as_deref(), None)?;
    let run = kept.case.run(&asking, level).map_err(bad)?;
    if options.step && (!std::io::stdin().is_terminal() || run.steps.is_empty()) {
        eprintln!("warning: `--step` is ignored: it needs a terminal, and a case that was shrunk to steps");
    }
    if options.step && std::io::stdin().is_terminal() && !run.steps.is_empty() {
        walk(&run);
    } else {
        run.story.iter().for_each(|line| println!("{line}"));
    }
    println!("{} events, trace {:016x}", show_count(run.events), run.hash);
    let judgement = match (run.finding, run.undecided) {
        (Some(finding), _) => Judgement::Broken(finding),
        (None, Some(history)) => asking.judge_patiently(&history),
        (None, None) => Judgement::Holds,
    };
    match judgement {
        Judgement::Broken(finding) => {
            println!("INVALID · {}: {}", finding.by, finding.sentence);
            Ok(Exit::Invalid)
        }
        Judgement::Undecided => {
            println!("UNKNOWN · nothing was found, but whether clients saw what they may see is undecided");
            Ok(Exit::Unknown)
        }
        Judgement::Holds => {
            println!("VALID · nothing was found");
            Ok(Exit::Success)
        }
    }
}

/// Shows one step after another, each when Enter is pressed.
fn walk(run: &Run) {
    for (number, told) in run.steps.iter().enumerate() {
        println!("step {} of {}", number + 1, run.steps.len());
        told.lines.iter().for_each(|line| println!("{line}"));
        if std::io::stdin().read_line(&mut String::new()).is_err() {
            return;
        }
    }
}

fn figures(name: &str, bag: &Bag) -> String {
    let seconds = bag.took.as_secs_f64().max(1e-9);
    format!(
        "{name}: {} runs and {} futures in {}; {} events, {} events/s; {:.0} simulated seconds, {:.0} per CPU-second; {} operations; {} edges between states",
        show_count(bag.runs),
        show_count(bag.futures),
        show_duration(bag.took),
        show_count(bag.events),
        show_count((bag.events as f64 / seconds) as u64),
        bag.simulated.as_secs_f64(),
        bag.simulated.as_secs_f64() / bag.cpu.as_secs_f64().max(1e-9),
        show_count(bag.operations),
        show_count(bag.edges as u64),
    )
}

fn json(info: &SpecimenInfo, bag: &Bag) -> String {
    let found = bag.found.as_ref().map(
        |(case, finding)| serde_json::json!({ "seed": case.seed, "by": finding.by, "sentence": finding.sentence }),
    );
    serde_json::json!({
        "specimen": info.name,
        "verdict": match (&found, bag.undecided) {
            (Some(_), _) => "invalid",
            (None, 0) if bag.runs > 0 => "valid",
            (None, _) => "unknown",
        },
        "undecided": bag.undecided,
        "runs": bag.runs,
        "futures": bag.futures,
        "events": bag.events,
        "messages": bag.messages,
        "operations": bag.operations,
        "simulated_seconds": bag.simulated.as_secs_f64(),
        "seconds": bag.took.as_secs_f64(),
        "cpu_seconds": bag.cpu.as_secs_f64(),
        "edges": bag.edges,
        "never": bag.missed(info.marks),
        "found": found,
    })
    .to_string()
}
