//! Collects the findings of a run.

use report::{Finding, RunResults, Severity};

use super::{LostWrites, StoredRun};

impl StoredRun {
    pub(super) fn add_findings(&self, results: &mut RunResults, lost: &LostWrites, mut findings: Vec<Finding>) {
        let problems = findings.iter().filter(|finding| finding.is_problem()).map(Finding::to_problem).collect();
        results.problems = self.problems(results, lost, problems);
        if !self.plan.shows_logs {
            findings.iter_mut().for_each(|finding| finding.evidence.retain(|line| !line.is_quote()));
        }
        results.findings = findings;
    }

    fn problems(
        &self,
        results: &RunResults,
        lost: &LostWrites,
        evidence_problems: Vec<report::Problem>,
    ) -> Vec<report::Problem> {
        let repeat = results.repeat.first().map(|command| command.command.clone()).unwrap_or_default();
        let problem = |severity, title: String, evidence| report::Problem {
            id: slug(&title),
            severity,
            title,
            evidence,
            repeat: repeat.clone(),
        };
        let mut problems: Vec<report::Problem> = Vec::new();
        problems.extend(lost.title().map(|title| problem(Severity::Critical, title, lost.examples.clone())));
        for (index, anomaly) in results.anomalies.iter().enumerate() {
            let mut entry = problem(Severity::Critical, anomaly.title.clone(), anomaly.story.clone());
            // Anomalies with the same title need different ids.
            let before = results.anomalies[..index].iter().filter(|before| before.title == anomaly.title).count();
            if before > 0 {
                entry.id = format!("{}-{}", entry.id, before + 1);
            }
            problems.push(entry);
        }
        problems
            .extend(evidence_problems.into_iter().map(|found| problem(found.severity, found.title, found.evidence)));
        for node in self.metrics.iter().flat_map(|metrics| &metrics.problems) {
            let severity = if node.survived { Severity::Minor } else { Severity::Critical };
            problems.push(problem(severity, format!("{} {}", node.node, node.text), node.evidence.clone()));
        }
        for fault in &results.faults {
            let lasting = |recovery: &report::Recovery| recovery.state == report::RecoveryState::NotRecovered;
            // A run that was stopped early says nothing about recovery.
            if self.record.complete && self.record.stopped_ns.is_none() && fault.recovery.as_ref().is_some_and(lasting)
            {
                let title =
                    format!("no recovery from fault {}: {} of {}", fault.id, fault.kind, fault.nodes.join(", "));
                let text = format!("watched from {:.1} s to the end of the load", fault.start);
                problems.push(problem(Severity::Major, title, vec![text]));
            }
        }
        if !self.plan.shows_logs {
            problems.iter_mut().for_each(|problem| {
                problem.evidence = problem.evidence.iter().filter_map(|line| without_log_text(line)).collect()
            });
        }
        problems
    }
}

/// A line of evidence without what it quotes. Of a panic a fingerprint stays, which tells it from others.
fn without_log_text(line: &str) -> Option<String> {
    if !report::Problem::quotes_log(line) {
        return Some(line.into());
    }
    let (place, text) = line.split_once(": ").filter(|(place, _)| place.contains("nodes/") && !place.contains('|'))?;
    let bytes = base::Fingerprint::of(&report::signature::without_numbers(text)).to_le_bytes();
    Some(format!("{place}: left out ({})", String::from_iter(bytes.map(|byte| char::from(b'a' + byte % 26)))))
}

/// Turns a title into a stable id: its words, joined by hyphens.
fn slug(title: &str) -> String {
    let words = title.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !word.is_empty());
    words.map(str::to_ascii_lowercase).collect::<Vec<_>>().join("-")
}
