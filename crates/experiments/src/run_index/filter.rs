//! Selects runs by their plan, status, commit, time and more.

use std::time::Duration;

use jiff::Timestamp;

use crate::run_index::run::{IndexedRun, RunStatus};

/// A run must match every field that is set.
#[derive(Clone, Debug, Default)]
pub struct RunFilter {
    /// Words that each occur in its name, plan, system, testbed, commit, branch, suite, case, reason
    /// or signatures, in any letter case.
    pub words: Vec<String>,
    /// The name of its plan.
    pub plan: Option<String>,
    /// Its status is one of these.
    pub statuses: Vec<RunStatus>,
    /// The start of its commit's hash.
    pub commit: Option<String>,
    /// Its branch.
    pub branch: Option<String>,
    /// It started at or after this time, from [`parse_time`].
    pub since: Option<String>,
    /// It started before this time.
    pub until: Option<String>,
}

impl RunFilter {
    /// Whether the run is selected.
    pub fn matches(&self, run: &IndexedRun) -> bool {
        self.plan.as_ref().is_none_or(|plan| *plan == run.plan)
            && (self.statuses.is_empty() || self.statuses.contains(&run.status))
            && self.commit.as_ref().is_none_or(|commit| run.commit.starts_with(commit))
            && self.branch.as_ref().is_none_or(|branch| *branch == run.branch)
            && self.since.as_ref().is_none_or(|since| run.started >= *since)
            && self.until.as_ref().is_none_or(|until| run.started < *until)
            && (self.words.is_empty() || self.has_words(run))
    }

    fn has_words(&self, run: &IndexedRun) -> bool {
        let IndexedRun { run, plan, system, testbed, commit, branch, suite, case, reason, signatures, .. } = run;
        let fields = [run, plan, system, testbed, commit, branch, suite, case, reason, signatures];
        let text = fields.map(String::as_str).join("\n").to_lowercase();
        self.words.iter().all(|word| text.contains(&word.to_lowercase()))
    }
}

/// Reads `2026-11-21` (UTC), an RFC 3339 time, or an age such as `7d` or `90m`. Returns the time in
/// the form of [`IndexedRun::started`].
///
/// # Errors
/// If the text has none of these forms; the message shows examples.
pub fn parse_time(text: &str) -> Result<String, String> {
    let ago = || {
        let days = |unit: char, days: u64| text.strip_suffix(unit)?.parse::<u64>().ok()?.checked_mul(days * 86_400);
        let age = days('d', 1).or_else(|| days('w', 7)).map(Duration::from_secs);
        Timestamp::now().checked_sub(age.or_else(|| base::units::parse_duration(text).ok())?).ok()
    };
    let spellings = [text.to_string(), format!("{text}Z"), format!("{text}T00:00:00Z")];
    let time = spellings.iter().find_map(|text| text.parse::<Timestamp>().ok()).or_else(ago);
    let time = time.and_then(|time| Timestamp::from_second(time.as_second()).ok());
    time.map(|time| time.to_string())
        .ok_or_else(|| "write a date like `2026-11-21`, or an age like `7d` or `12h`".into())
}
