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
    let meaning = if kinds.len() == 1 { paragraph(kinds[0]) } else { table(kinds) };
    format!("\n### {name}\n\n{meaning}\n**Usual causes.** {causes}\n\n**What to do.** {next}\n")
}

/// A kind that has an entry to itself.
fn paragraph(kind: FindingKind) -> String {
    let mut text = format!("{}\n\nCategory: {}.", kind.about(), category(kind));
    let fields = fields(kind);
    if !fields.is_empty() {
        text += &format!(" Fields: {fields}.");
    }
    text + "\n"
}

fn table(kinds: &[FindingKind]) -> String {
    let rows: String = kinds.iter().copied().map(row).collect();
    format!("| kind | category | fields | meaning |\n| --- | --- | --- | --- |\n{rows}")
}

fn row(kind: FindingKind) -> String {
    format!("| `{}` | {} | {} | {} |\n", kind.name(), category(kind), fields(kind), kind.about())
}

fn category(kind: FindingKind) -> &'static str {
    match kind.category() {
        FindingCategory::Data => "data",
        FindingCategory::Crash => "crash",
        FindingCategory::Failure => "failure",
        FindingCategory::Summary => "summary",
        FindingCategory::Undecided => "undecided",
        FindingCategory::Warning => "warning",
    }
}

fn fields(kind: FindingKind) -> String {
    match kind {
        FindingKind::Anomaly(_) => "of anomalies".into(),
        _ => Vec::from_iter(kind.fields().iter().map(|field| format!("`{field}`"))).join(", "),
    }
}
