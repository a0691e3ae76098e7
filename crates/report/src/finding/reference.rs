//! The reference page of the kinds of finding.

use super::{FindingCategory, FindingKind};

impl FindingKind {
    /// A Markdown table of all kinds.
    pub fn reference_table() -> String {
        let mut kinds = Vec::from_iter(FindingKind::all());
        kinds.sort_by_key(|kind| (matches!(kind, FindingKind::Anomaly(_)), kind.category() as u8));
        let rows: String = kinds.into_iter().map(row).collect();
        format!("| kind | category | fields | meaning |\n| --- | --- | --- | --- |\n{rows}")
    }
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
