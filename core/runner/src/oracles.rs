//! The oracles that look at the nodes instead of the history: the plan's log patterns, assertions
//! inside the programs, its test commands, and a command that checks their data.
//!
//! They run once, when the nodes are gone, and store their findings. The data may be removed later,
//! and only the run itself knows the secrets that must be left out.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};
use std::path::Path;

use report::checks::{ASSERTIONS, DATA, LOG_PATTERNS, TESTS};
use report::{Check, Finding, Problem, Verdict};
use serde::{Deserialize, Serialize};

pub use self::assertions::{ASSERTION_VARIABLE, AssertionRecord, create_assertion_file};
pub(crate) use self::assertions::{CPP_SDK_MODE, FOLDER as ASSERTION_FOLDER, MISSING_ASSERTIONS};
use crate::folder::Folder;
use crate::plan::RunPlan;

mod assertions;
mod command;
mod log_patterns;
pub(crate) mod test_cases;
mod test_results;
pub(crate) mod test_runs;

/// The findings of all oracles.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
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

/// The result of one oracle.
struct OracleResult {
    name: &'static str,
    failures: Vec<Finding>,
    /// Why it could not decide.
    undecided: Option<String>,
}

/// Runs the oracles, and stores their findings.
pub(crate) fn run(plan: &RunPlan, folder: &Folder) -> io::Result<()> {
    let mut findings = read_records(plan, folder)?;
    if let Some(line) = &plan.oracles.command {
        let (failures, undecided) = command::run(line, plan.oracles.command_timeout, plan.system.nodes(), folder);
        add(&mut findings, OracleResult { name: DATA, failures, undecided });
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
    let failures = test_results::TestResults::read(plan, folder).findings();
    add(&mut findings, OracleResult { name: TESTS, failures, undecided: None });
    findings
}

/// The oracles that only read what the run has recorded.
fn read_records(plan: &RunPlan, folder: &Folder) -> io::Result<OracleFindings> {
    let (settings, nodes) = (&plan.oracles, plan.system.nodes());
    let (assertions, undecided) = assertions::read(folder, plan.virtual_time);
    let mut findings = OracleFindings { assertions, ..OracleFindings::default() };
    findings.notes.extend(assertions::unreached_note(&findings.assertions));
    if !findings.assertions.is_empty() || undecided.is_some() {
        let failures = assertions::failures(&findings.assertions);
        add(&mut findings, OracleResult { name: ASSERTIONS, failures, undecided });
    }
    if !plan.tests.is_empty() {
        let tests = test_results::TestResults::read(plan, folder);
        add(&mut findings, OracleResult { name: TESTS, failures: tests.findings(), undecided: None });
        findings.notes.extend(tests.notes());
        findings.assertions.extend(tests.as_assertions());
        folder.add_review(tests.review(folder))?;
    }
    if !settings.log_patterns.is_empty() {
        let (failures, undecided) = log_patterns::search(&settings.log_patterns, nodes, folder);
        add(&mut findings, OracleResult { name: LOG_PATTERNS, failures, undecided });
    }
    Ok(findings)
}

fn add(findings: &mut OracleFindings, OracleResult { name, mut failures, undecided }: OracleResult) {
    failures.iter_mut().flat_map(Finding::texts_mut).for_each(|text| *text = excerpt(text));
    let mut check = Check::from_findings(name, &mut failures);
    if let (Verdict::Valid, Some(why)) = (check.verdict, undecided) {
        check.verdict = Verdict::Unknown;
        check.reason = excerpt(&why);
    }
    findings.checks.push(check);
    findings.problems.extend(failures.iter().filter(|it| it.is_problem()).map(Finding::to_problem));
    findings.findings.extend(failures);
}

/// The start of a text from a node, without secrets and control characters.
pub(crate) fn excerpt(text: &str) -> String {
    const MAX_CHARACTERS: usize = 600;
    plan::secret::redact(text).chars().take(MAX_CHARACTERS).map(base::escape::printable).collect()
}

/// The lines of a file, in constant memory: one that is too long comes in pieces.
pub(crate) fn lines(file: &Path) -> io::Result<impl Iterator<Item = String> + use<>> {
    const MAX_LINE_BYTES: u64 = 16 << 20;
    let mut reader = BufReader::new(File::open(file)?);
    Ok(std::iter::from_fn(move || {
        let mut line = Vec::new();
        let length = reader.by_ref().take(MAX_LINE_BYTES).read_until(b'\n', &mut line).ok()?;
        (length > 0).then(|| String::from_utf8_lossy(&line).trim_end_matches(['\r', '\n']).to_string())
    }))
}
