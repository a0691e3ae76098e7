//! The reference page of the kinds of finding.

use super::advice::{self, Advice};
use super::{FindingCategory, FindingKind};
use crate::Verdict;

impl FindingKind {
    /// A Markdown table of all kinds.
    pub fn reference_table() -> String {
        let mut kinds = Vec::from_iter(FindingKind::all());
        kinds.sort_by_key(|kind| (matches!(kind, FindingKind::Anomaly(_)), kind.category() as u8));
        table(&kinds)
    }

    /// All kinds in Markdown, each with its meaning, its usual causes and what to do next.
    pub fn reference_entries() -> String {
        let parts =
            [("Failures", Verdict::Invalid), ("Reasons for unknown", Verdict::Unknown), ("Warnings", Verdict::Valid)];
        let mut page = String::new();
        for (title, verdict) in parts {
            page += &format!("\n## {title}\n");
            page.extend(advice::all().filter(|advice| advice.kinds[0].category().verdict() == verdict).map(entry));
        }
        page
    }
}

fn entry(Advice { kinds, causes, next }: &Advice) -> String {
    let name = kinds[0].name();
    format!("\n### {name}\n\n{}\n**Usual causes.** {causes}\n\n**What to do.** {next}\n", table(kinds))
}

fn table(kinds: &[FindingKind]) -> String {
    let rows: String = kinds.iter().copied().map(row).collect();
    format!("| kind | category | fields | meaning |\n| --- | --- | --- | --- |\n{rows}")
}

fn row(kind: FindingKind) -> String {
    let category = match kind.category() {
        FindingCategory::Data => "data",
        FindingCategory::Crash => "crash",
        FindingCategory::Failure => "failure",
        FindingCategory::Summary => "summary",
        FindingCategory::Undecided => "undecided",
        FindingCategory::Warning => "warning",
    };
    let fields = match kind {
        FindingKind::Anomaly(_) => "of anomalies".into(),
        _ => Vec::from_iter(kind.fields().iter().map(|field| format!("`{field}`"))).join(", "),
    };
    format!("| `{}` | {category} | {fields} | {} |\n", kind.name(), kind.about())
}
