//! What the first screen of a report says about a failure: which request, which wrong answer and
//! which fault, in the user's own names. The runner writes it; every output shows the same.

use base::escape::printable_line;
use serde::{Deserialize, Serialize};

use crate::show::capitalize;
use crate::{EvidenceKind, EvidenceLine, Finding, FindingCategory, FindingKind, RunResults, SequenceDiagram, Verdict};

const MAX_QUOTES: usize = 3;
const MAX_QUOTED_BYTES: usize = 300;

/// A failure in a few sentences, in which backticks enclose the user's names. It quotes no log.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct FindingSummary {
    /// The requests, and what was wrong with their answers.
    pub symptom: String,
    /// The faults around those requests, or that there were none.
    pub circumstances: String,
    /// A few lines that the sentences have no room for.
    pub details: Vec<String>,
    /// The same requests and faults, short enough for one screen.
    pub diagram: Option<SequenceDiagram>,
}

impl RunResults {
    /// A finding in a few sentences of plain text, with the user's names in backticks.
    pub fn what_happened(&self, finding: &Finding) -> String {
        let text = match &self.explaining(finding).summary {
            Some(summary) => format!("{} {}", summary.symptom, summary.circumstances),
            None => format!("{}.", capitalize(&finding.sentence())),
        };
        printable_line(&text)
    }

    /// The failure that a report begins with. `None` unless the run failed and has a summary.
    pub fn main_failure(&self) -> Option<&Finding> {
        if self.exit_code != 1 {
            return None;
        }
        let allows_losses = self.verdict != Verdict::Invalid && !self.findings.iter().any(Finding::misses_lost_writes);
        let is_allowed = |finding: &Finding| allows_losses && finding.kind == FindingKind::LostWrites;
        let candidates = self.findings.iter().filter(|finding| finding.summary.is_some() && !is_allowed(finding));
        candidates.min_by_key(|finding| rank(finding))
    }

    /// The finding with this signature, or the one that explains it.
    pub fn failure_with_signature(&self, signature: &str) -> Option<&Finding> {
        let finding = self.findings.iter().find(|finding| finding.signature().text == signature)?;
        Some(self.explaining(finding))
    }

    /// Anomalies and losses stand in for the model or the objective that they violate.
    fn explaining<'r>(&'r self, finding: &'r Finding) -> &'r Finding {
        if !finding.repeats_anomalies() {
            return finding;
        }
        let is_of_history = |it: &&Finding| {
            matches!(it.kind, FindingKind::Anomaly(_) | FindingKind::LostWrites | FindingKind::LostTasks)
        };
        self.findings.iter().filter(is_of_history).min_by_key(|it| rank(it)).unwrap_or(finding)
    }
}

/// Wrong data comes first. A crash often explains the remaining failures.
fn rank(finding: &Finding) -> u8 {
    match (finding.kind, finding.kind.category()) {
        (FindingKind::LostWrites, _) if finding.requests.is_empty() => 1,
        (FindingKind::Anomaly(_) | FindingKind::LostWrites | FindingKind::LostTasks, _) => 0,
        (_, FindingCategory::Crash) => 2,
        (_, FindingCategory::Summary) => 4,
        _ => 3,
    }
}

impl Finding {
    /// Whether it only says that the run has anomalies or lost writes.
    pub fn repeats_anomalies(&self) -> bool {
        self.kind == FindingKind::ModelViolated || self.misses_lost_writes()
    }

    /// The few lines of a log or of a command's output that say most about it.
    pub(crate) fn key_quotes(&self) -> Vec<&EvidenceLine> {
        if matches!(self.kind, FindingKind::Anomaly(_)) {
            return Vec::new();
        }
        let is_message = |line: &&EvidenceLine| self.field("message").is_some_and(|it| line.text.contains(it));
        if let Some(message) = self.evidence.iter().filter(|line| line.is_quote()).find(is_message) {
            return vec![message];
        }
        let from_first = self.evidence.iter().skip_while(|line| !line.is_quote());
        let mut quotes = Vec::from_iter(from_first.take_while(|line| line.kind != EvidenceKind::Text));
        quotes.retain(|line| line.is_quote() && !line.text.trim().is_empty());
        // Nothing says which of several logs matters.
        if quotes.iter().any(|line| line.node != quotes[0].node) {
            return Vec::new();
        }
        let mut last = quotes.split_off(quotes.len().saturating_sub(MAX_QUOTES));
        while last.len() > 1 && last.iter().map(|line| line.text.len()).sum::<usize>() > MAX_QUOTED_BYTES {
            last.remove(0);
        }
        last
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{AnomalyType, Colour, Command, Reproduction};

    fn failed_run(kinds: &[FindingKind]) -> RunResults {
        let finding = |kind: &FindingKind| {
            let summary = FindingSummary {
                symptom: format!("`GET /<a>` shows {}.", kind.name()),
                circumstances: "No fault was injected.".into(),
                ..FindingSummary::default()
            };
            Finding { summary: Some(Box::new(summary)), ..Finding::new(*kind) }
        };
        RunResults {
            verdict: Verdict::Invalid,
            exit_code: 1,
            reasons: vec!["not linearizable".into()],
            findings: kinds.iter().map(finding).collect(),
            reproduction: Reproduction {
                repeat: vec![Command::new("repeat it", "assize run plan.toml")],
                ..Reproduction::default()
            },
            ..RunResults::default()
        }
    }

    #[test]
    fn outputs_begin_with_the_summary_and_the_command() {
        let results = failed_run(&[FindingKind::NoRecovery, FindingKind::NodeExit]);
        assert!(results.to_html().contains("<h1><code>GET /&lt;a&gt;</code> shows node-exit.</h1>"));
        for output in [results.to_html(), results.to_terminal(100, Colour::Off)] {
            let parts = ["shows node-exit", "No fault was injected", "assize run plan.toml", "not linearizable"];
            assert!(parts.map(|part| output.find(part).unwrap()).is_sorted(), "{output}");
        }
        assert_eq!(RunResults::from_json(&results.to_json()).unwrap(), results);
    }

    #[test]
    fn an_anomaly_explains_its_model_and_an_old_finding_has_its_title() {
        let results = failed_run(&[FindingKind::Anomaly(AnomalyType::Duplicate)]);
        let describe = |kind| results.what_happened(&Finding::new(kind));
        assert_eq!(describe(FindingKind::ModelViolated), "`GET /<a>` shows duplicate. No fault was injected.");
        assert_eq!(describe(FindingKind::ReplicasDiffer), "Replicas differ.");
    }

    #[test]
    fn a_page_without_logs_has_none_on_its_first_screen() {
        let mut results = failed_run(&[FindingKind::NodeExit]);
        results.findings[0].evidence.push(EvidenceLine::log("n1", "my password"));
        assert!(results.to_html().contains("my password"));
        assert!(!crate::without_log_lines(&results.to_html()).contains("my password"));
    }
}
