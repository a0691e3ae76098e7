//! The oracles that look at the nodes instead of the history: the plan's log patterns, assertions
//! inside the programs, its test commands, and a command that checks their data.
//!
//! They run once, when the nodes are gone, and store their findings. The data may be removed later,
//! and only the run itself knows the secrets that must be left out.

use std::io;

use report::checks::{ASSERTIONS, DATA, LOG_PATTERNS, TESTS};
use report::{Check, Finding, FindingKind, Problem};
use serde::{Deserialize, Serialize};

pub use self::assertions::AssertionRecord;
use crate::plan::RunPlan;
pub use crate::run_folder::assertion_files::{ASSERTION_VARIABLE, create_assertion_file};
use crate::run_folder::folder::Folder;
use crate::run_folder::node_text::excerpt;

mod assertions;
mod command;
mod log_patterns;
mod restarts;
mod test_results;

/// The findings of all oracles.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct OracleFindings {
    /// One check for each oracle that applies to the run.
    pub checks: Vec<Check>,
    /// The failures, warnings and reasons for `unknown`.
    pub findings: Vec<Finding>,
    /// The findings that are problems, as text.
    pub problems: Vec<Problem>,
    /// Notes for the report.
    pub notes: Vec<String>,
    /// Every assertion that a program has declared or reached.
    pub assertions: Vec<AssertionRecord>,
}

impl OracleFindings {
    /// Its file in the run folder. A run to which no oracle applies has none.
    pub const FILE: &str = "oracles.json";

    fn store(&self, folder: &Folder) -> io::Result<()> {
        if self.checks.is_empty() { Ok(()) } else { folder.write_json(OracleFindings::FILE, self) }
    }
}

/// Runs the oracles, and stores their findings.
pub(crate) fn run(plan: &RunPlan, folder: &Folder) -> io::Result<()> {
    let mut findings = read_records(plan, folder)?;
    if let Some(line) = &plan.checks.oracles.command {
        let found = command::run(line, plan.checks.oracles.command_timeout, plan.system.nodes(), folder);
        add(&mut findings, DATA, found);
    }
    findings.store(folder)
}

/// Like [`run`], for a run that was cut short. Its data may be in any state, and is not checked.
pub(crate) fn run_cut_short(plan: &RunPlan, folder: &Folder) -> io::Result<()> {
    read_records(plan, folder)?.store(folder)
}

/// The findings of the test commands in a run that was killed. Their records have no secrets.
pub(crate) fn read_test_records(plan: &RunPlan, folder: &Folder) -> OracleFindings {
    let mut findings = OracleFindings::default();
    let found = test_results::TestResults::read(plan, folder).findings();
    add(&mut findings, TESTS, found);
    findings
}

/// Whether a test, an assertion or a log pattern has already failed a run in virtual time.
pub(crate) fn have_failed(patterns: &[regex::Regex], nodes: usize, folder: &Folder) -> bool {
    let matches = || log_patterns::search(patterns, nodes, folder).iter().any(Finding::is_failure);
    test_results::has_certain_failure(folder)
        || assertions::has_failed_so_far(folder)
        || (!patterns.is_empty() && matches())
}

/// The oracles that only read what the run has recorded.
fn read_records(plan: &RunPlan, folder: &Folder) -> io::Result<OracleFindings> {
    let settings = &plan.checks.oracles;
    let nodes = plan.system.nodes();
    let (assertions, undecided) = assertions::read(folder, plan.backend.virtual_time);
    let mut findings = OracleFindings { assertions, ..OracleFindings::default() };
    findings.notes.extend(assertions::unreached_note(&findings.assertions));
    if !findings.assertions.is_empty() || undecided.is_some() {
        let mut found = assertions::failures(&findings.assertions);
        found.extend(undecided.map(|why| Finding::new(FindingKind::MissingAssertions).with_detail(why)));
        add(&mut findings, ASSERTIONS, found);
    }
    if !plan.tests().is_empty() {
        let tests = test_results::TestResults::read(plan, folder);
        add(&mut findings, TESTS, tests.findings());
        findings.notes.extend(tests.notes());
        findings.assertions.extend(tests.as_assertions());
        folder.add_review(tests.review(folder))?;
    }
    if !plan.tests().is_empty() || plan.system.info().roles.iter().any(|role| role.restart != sut::RestartPolicy::No) {
        restarts::check(plan, folder)?;
    }
    if !settings.log_patterns.is_empty() {
        let found = log_patterns::search(&settings.log_patterns, nodes, folder);
        add(&mut findings, LOG_PATTERNS, found);
    }
    Ok(findings)
}

fn add(findings: &mut OracleFindings, name: &str, mut found: Vec<Finding>) {
    found.iter_mut().flat_map(Finding::texts_mut).for_each(|text| *text = excerpt(text));
    findings.checks.push(Check::from_findings(name, &mut found));
    findings.problems.extend(found.iter().filter(|it| it.is_problem()).map(Finding::to_problem));
    findings.findings.extend(found);
}
