//! `assize audit`: runs the security checks of a plan, and prints their findings.

use std::io::IsTerminal;
use std::path::PathBuf;

use audit::{AuditPlan, AuditRequest, CHECKS};
use clap::Args;
use clap::builder::PossibleValuesParser;
use run::{Event, PlanSource};
use terminal::exit::{CliResult, Exit, exit_of, stop_on_signals};
use terminal::view::{LiveView, PlainView, View};

use crate::arguments::{Setting, setting};

/// Options of `audit`.
#[derive(Args, Debug, Clone)]
pub struct AuditOptions {
    /// The plan: a file, or the name of a built-in plan
    plan: String,
    /// Repeat the operations, faults and malformed requests of this seed
    #[arg(long)]
    seed: Option<u64>,
    /// Override a setting of the plan, like `security.malformed.count=10000`; can be repeated
    #[arg(long, value_name = "KEY=VALUE", value_parser = setting)]
    set: Vec<Setting>,
    /// Run only these checks
    #[arg(long, value_name = "CHECK", value_delimiter = ',', hide_possible_values = true, value_parser = PossibleValuesParser::new(CHECKS.iter().map(|check| check.name)))]
    only: Vec<String>,
    /// Write the hashes of the programs and plans to `security.lock`, and run nothing
    #[arg(long, conflicts_with = "only")]
    write_lock: bool,
    /// Refuse to start if a fault of the plan is not possible here, instead of leaving it out
    #[arg(long)]
    strict: bool,
    /// Print only the verdict
    #[arg(long, short)]
    quiet: bool,
    /// Print the event stream, one JSON object a line
    #[arg(long, conflicts_with = "quiet")]
    json: bool,
    /// Where run folders go
    #[arg(long, value_name = "FOLDER", default_value = "runs")]
    runs: PathBuf,
}

/// The end of `assize audit --help`.
pub fn help() -> String {
    format!(
        "Tests only nodes that the run itself starts. It takes no address ranges, guesses no passwords and carries \
         no exploits. With `system.endpoints` it needs `security.permitted = true`, and runs only the access matrix \
         and the checks of certificates. The exit code is 0 without findings, 1 with findings, and 2 if a check \
         that the plan asks for has no result.\n\nChecks:\n{}\nExamples:\n  assize audit etcd\n  \
         assize audit security/redis-hardened\n  \
         assize audit my.toml --only malformed --set security.malformed.count=10000",
        crate::help::columns(CHECKS.iter().map(|check| (check.name, check.about))),
    )
}

pub fn command(options: &AuditOptions) -> CliResult {
    let (name, text) = crate::run::plan_text(&options.plan)?;
    let only = (!options.only.is_empty()).then(|| ("security.checks".to_string(), format!("{:?}", options.only)));
    let set: Vec<Setting> = options.set.iter().cloned().chain(only).collect();
    let plan = AuditPlan::read(&run::REGISTRY, PlanSource { name: &name, text: &text, set: &set, seed: options.seed })?;
    if !plan.warnings().is_empty() {
        eprintln!("{}", plan.warnings());
    }
    if options.write_lock {
        let (lock, files) = audit::write_lock(&plan)?;
        println!("locked {files} files in {}", runner::folder::short_path(&lock));
        return Ok(Exit::Success);
    }
    let overrides = options.set.iter().flat_map(|(key, value)| ["--set".to_string(), format!("{key}={value}")]);
    let words = ["assize", "audit", &options.plan].map(String::from).into_iter().chain(overrides).collect();
    let stop = stop_on_signals()?;
    let mut request = AuditRequest::new(&plan, &options.runs, &stop, words);
    request.strict = options.strict;
    let mut view: Box<dyn View> = match options {
        AuditOptions { json: true, .. } => Box::new(crate::run::JsonView),
        AuditOptions { quiet: true, .. } => Box::new(crate::run::QuietView),
        _ if std::io::stdout().is_terminal() => Box::new(LiveView::default()),
        _ => Box::new(PlainView::default()),
    };
    let report = audit::execute(&request, &mut |event| view.show(event))?;
    let verdict = report.verdict().name().into();
    let folder = report.folder.clone();
    view.show(&Event::Finished { verdict, exit_code: report.exit_code, folder });
    drop(view);
    if options.quiet {
        println!("{} seed {}; {}", report.headline(), report.seed, report.tally());
    } else if !options.json {
        print!("{}", report.to_text());
    }
    Ok(exit_of(report.exit_code))
}
