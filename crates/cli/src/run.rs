//! `assize run`: one run or many, and what is printed of them.

use std::io::{IsTerminal, Write};
use std::path::Path;

use run::plan::{Source, TestbedKind};
use run::{Event, Order, RunError, Stop};

use crate::arguments::RunOptions;
use crate::exit::Exit;
use crate::view::{Live, Plain, View, width};
use crate::{exit_of, failed};

mod hunt;

/// The plan that is run when none is named.
const DEFAULT: &str = "plans/raft-kv.toml";

/// Runs a plan once, or as often as asked.
pub fn command(plan: Option<&str>, options: &RunOptions) -> Exit {
    let plan = plan.unwrap_or(DEFAULT);
    let (name, text) = match plan_text(plan) {
        Ok(found) => found,
        Err(error) => return failed(&error),
    };
    let set = match overrides(&options.set) {
        Ok(set) => set,
        Err(text) => {
            eprintln!("error: {text}");
            return Exit::Usage;
        }
    };
    of_text(plan, &name, &text, &set, options)
}

/// The same of a plan that is no file.
pub fn of_text(plan: &str, name: &str, text: &str, set: &[(String, String)], options: &RunOptions) -> Exit {
    let stop = match Stop::on_signals() {
        Ok(stop) => stop,
        Err(error) => {
            eprintln!("error: signals cannot be caught: {error}");
            return Exit::Unavailable;
        }
    };
    let series = Series { plan, name, text, set, options, stop: &stop };
    if options.times.is_some() || options.until_invalid { series.many() } else { series.once(options.seed, true) }
}

/// Runs of one plan.
struct Series<'a> {
    /// As it was named on the command line.
    plan: &'a str,
    name: &'a str,
    text: &'a str,
    set: &'a [(String, String)],
    options: &'a RunOptions,
    stop: &'a Stop,
}

impl Series<'_> {
    fn once(&self, seed: Option<u64>, summary: bool) -> Exit {
        let source = Source { name: self.name, text: self.text, set: self.set, seed };
        let plan = match run::plan::read(&source) {
            Ok(plan) => run::plan::Plan { strict: self.options.strict, ..plan },
            Err(diagnostics) => return failed(&RunError::Plan(diagnostics)),
        };
        let command = std::env::args().collect();
        let order = Order { plan, runs: &self.options.runs, stop: self.stop, command };
        let mut view = self.view();
        let done = run::conduct(order, &mut |event: &Event| view.show(event));
        drop(view);
        match done {
            Ok(results) => {
                if !self.options.json {
                    self.summarize(&results, summary);
                }
                self.prune(|_| false);
                exit_of(results.exit_code)
            }
            Err(error) => failed(&error),
        }
    }

    /// Removes old runs, if `--keep` asks for it.
    fn prune(&self, is_in_use: impl Fn(u64) -> bool) {
        if let Some(keep) = self.options.keep {
            crate::prune::prune(&self.options.runs, keep, is_in_use);
        }
    }

    fn view(&self) -> Box<dyn View> {
        if self.options.json {
            Box::new(Json)
        } else if self.options.quiet {
            Box::new(Quiet)
        } else if std::io::stdout().is_terminal() {
            Box::new(Live::new())
        } else {
            Box::new(Plain::new())
        }
    }

    fn summarize(&self, results: &report::Results, whole: bool) {
        if self.options.quiet || !whole {
            let without = results.without().map(|without| format!(", {without}")).unwrap_or_default();
            let reason = results.reasons.first().map(|reason| format!(": {reason}")).unwrap_or_default();
            println!("{} seed {}{without}{reason}", results.verdict.name(), results.seed);
            if !self.options.quiet && results.exit_code != 0 {
                println!("  report  {}/report.html", results.folder);
            }
            return;
        }
        let terminal = std::io::stdout().is_terminal();
        let colour = if terminal && console::colors_enabled() { report::Colour::On } else { report::Colour::Off };
        print!("{}", report::terminal(&with_program(results), width(), colour));
    }

    /// Many runs, with seeds that follow each other; ends with the worst, and says how often each
    /// verdict came.
    fn many(&self) -> Exit {
        let source = Source { name: self.name, text: self.text, set: self.set, seed: Some(1) };
        match run::plan::read(&source) {
            Ok(plan) if plan.testbed == TestbedKind::Virtual => return self.hunt(),
            Ok(_) => {}
            Err(diagnostics) => return failed(&RunError::Plan(diagnostics)),
        }
        let first = self.options.seed.unwrap_or(1);
        let times = self.options.times.map_or(u64::MAX, u64::from);
        let mut counts = Counts::default();
        let mut worst = Exit::Success;
        for seed in (first..).take(times as usize) {
            let exit = self.once(Some(seed), false);
            match exit {
                Exit::Success | Exit::Invalid | Exit::Unknown => counts.add(exit),
                _ => {
                    worst = exit;
                    break;
                }
            }
            worst = worse(worst, exit);
            if self.options.until_invalid && exit == Exit::Invalid {
                break;
            }
        }
        if !self.options.json && counts.all() > 0 {
            println!("{counts}");
        }
        worst
    }
}

/// How often each verdict came.
#[derive(Default)]
struct Counts {
    good: u64,
    invalid: u64,
    unknown: u64,
}

impl Counts {
    fn add(&mut self, exit: Exit) {
        match exit {
            Exit::Success => self.good += 1,
            Exit::Invalid => self.invalid += 1,
            _ => self.unknown += 1,
        }
    }

    fn all(&self) -> u64 {
        self.good + self.invalid + self.unknown
    }
}

impl std::fmt::Display for Counts {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Counts { good, invalid, unknown } = self;
        let all = self.all();
        write!(f, "{all} runs: {good} passed, {invalid} failed, {unknown} undecided")
    }
}

/// The same results, with commands that work when they are pasted: `assize` is called as it was
/// called now, unless it is installed.
fn with_program(results: &report::Results) -> report::Results {
    let mut results = results.clone();
    let called = std::env::args().next().unwrap_or_default();
    let path = std::env::var_os("PATH").unwrap_or_default();
    let installed = std::env::split_paths(&path).any(|folder| folder.join("assize").is_file());
    if installed || !called.contains('/') {
        return results;
    }
    for command in &mut results.repeat {
        if let Some(rest) = command.command.strip_prefix("assize ") {
            command.command = format!("{called} {rest}");
        }
    }
    let repeat = results.repeat.first().map(|command| command.command.clone()).unwrap_or_default();
    results.problems.iter_mut().filter(|problem| !problem.repeat.is_empty()).for_each(|p| p.repeat.clone_from(&repeat));
    results
}

/// 1 before 2 before 0.
pub fn worse(a: Exit, b: Exit) -> Exit {
    let rank = |exit: Exit| match exit {
        Exit::Success => 0,
        Exit::Unknown => 1,
        Exit::Invalid => 2,
        _ => 3,
    };
    if rank(b) > rank(a) { b } else { a }
}

/// Name and text of a plan: a file, or the name of a built-in plan.
pub fn plan_text(name: &str) -> Result<(String, String), RunError> {
    match std::fs::read(name).and_then(base::text::decode) {
        Ok(text) => Ok((name.to_string(), text)),
        Err(error) => match run::plans::find(name) {
            Some(plan) => Ok((format!("{}.toml", plan.name), plan.text.to_string())),
            None => Err(RunError::NotFound(unreadable(Path::new(name), &error).unwrap_or_else(|| unknown_plan(name)))),
        },
    }
}

/// Why what there is under this name cannot be read as a plan.
fn unreadable(path: &Path, error: &std::io::Error) -> Option<String> {
    let (shown, inside) = (path.display(), path.join("plan.toml"));
    match path.is_dir() {
        true if inside.exists() => Some(format!("`{shown}` is a folder; its plan is `{}`", inside.display())),
        true => Some(format!("`{shown}` is a folder, not a plan")),
        false => path.exists().then(|| format!("the plan `{shown}` cannot be read: {}", base::trouble::explain(error))),
    }
}

fn unknown_plan(name: &str) -> String {
    let names = || run::plans::PLANS.iter().map(|plan| plan.name);
    let help = match plan::nearest(name, names()) {
        Some(near) => format!("did you mean `{near}`?"),
        None => "`assize list plans` shows the built-in ones".to_string(),
    };
    format!("there is no plan `{name}`, neither a file nor a built-in one; {help}")
}

/// Takes `KEY=VALUE` apart.
pub fn overrides(set: &[String]) -> Result<Vec<(String, String)>, String> {
    let pair = |text: &String| match text.split_once('=') {
        Some((key, value)) if !key.trim().is_empty() => Ok((key.trim().to_string(), value.trim().to_string())),
        _ => Err(format!("`--set {text}` has no value; write it like `--set load.rate=2k/s`")),
    };
    set.iter().map(pair).collect()
}

/// The event stream, one JSON object a line.
struct Json;

impl View for Json {
    fn show(&mut self, event: &Event) {
        if let Ok(line) = serde_json::to_string(event) {
            let _ = writeln!(std::io::stdout(), "{line}");
        }
    }
}

/// Nothing until the verdict.
struct Quiet;

impl View for Quiet {
    fn show(&mut self, _event: &Event) {}
}
