//! Renders an audit as plain text.

use std::fmt::Write as _;

use super::AuditReport;

impl AuditReport {
    /// The checks, the findings by severity, and the verdict.
    pub fn to_text(&self) -> String {
        let mut out = String::from("\n");
        for outcome in &self.checks {
            let _ = writeln!(out, "  {:<9}  {:<19}  {}", outcome.status.name(), outcome.check, outcome.summary);
        }
        for (_, finding) in self.findings() {
            let severity = if finding.accepted { "accepted".into() } else { finding.severity.name().to_uppercase() };
            let _ = writeln!(out, "\n{severity}  {} [{}]", finding.title, finding.rule);
            for line in &finding.evidence {
                let _ = writeln!(out, "    {line}");
            }
            let _ = writeln!(out, "    repeat: {}", finding.repeat);
        }
        let _ = writeln!(
            out,
            "\n{} · {} · seed {} · {}",
            self.headline().to_uppercase(),
            self.name,
            self.seed,
            self.tally()
        );
        for outcome in self.checks.iter().filter(|outcome| outcome.is_open()) {
            let _ = writeln!(out, "  no result from `{}`: {}", outcome.check, outcome.summary);
        }
        out + &format!("  report  {}/report.html\n", self.folder)
    }
}
