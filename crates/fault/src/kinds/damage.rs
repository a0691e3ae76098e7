//! The faults that damage a file of a stopped node: `flip-bit` and `truncate-file`.

use crate::action::FaultAction;
use crate::fault::{FaultContext, FaultEffect};
use crate::registry::{FaultImpact, FaultKind, Requirement};
use plan::Table;
use plan::reference::{Field, field};
use std::fmt;
use std::sync::Arc;

const OPTIONS: &[Field] = &[field(
    "file",
    "text",
    "a file that the node has written",
    "a pattern for the file's name or the end of its path, in which `*` stands for anything: `\"*.wal\"`",
)];

/// Kills the targets and flips one bit on each disk; they start again when the fault ends.
pub static FLIP_BIT: FaultKind = FaultKind {
    name: "flip-bit",
    about: "the node dies and one bit in one of its files is flipped; it is started again when the fault ends",
    effect: "the seed chooses a bit in the node's data, mostly in a client's value; the node may stop, if the others serve on",
    reveals: "missing checksums, corrupt data that is served or replicated, a damaged log entry that is taken for the end of the log",
    evidence: "the process was seen dead, and which bit of which file was flipped",
    phrase: Some("a bit was flipped in a file{options} of {nodes}"),
    impact: FaultImpact::PartialLoss,
    needs: &[Requirement::ProcessControl, Requirement::Disk],
    options: OPTIONS,
    read: |table| FileDamage::from_plan(DamageKind::FlipBit, table),
    draw: |table, _| FileDamage::from_plan(DamageKind::FlipBit, table),
};

/// Kills the targets and truncates one file on each disk; they start again when the fault ends.
pub static TRUNCATE_FILE: FaultKind = FaultKind {
    name: "truncate-file",
    about: "the node dies and one of its files loses its end; it is started again when the fault ends",
    effect: "the seed chooses a new length inside the node's data, synced or not; the node may stop, if the others serve on",
    reveals: "nodes that vote or serve with a log that has lost committed entries, recovery that trusts a short file",
    evidence: "the process was seen dead, and which file was truncated to which length",
    phrase: Some("a file{options} of {nodes} was truncated"),
    impact: FaultImpact::PartialLoss,
    needs: &[Requirement::ProcessControl, Requirement::Disk],
    options: OPTIONS,
    read: |table| FileDamage::from_plan(DamageKind::Truncate, table),
    draw: |table, _| FileDamage::from_plan(DamageKind::Truncate, table),
};

/// What happens to a damaged file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DamageKind {
    /// One bit is inverted.
    FlipBit,
    /// The file is truncated.
    Truncate,
}

/// Kills every target and damages one of its files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileDamage {
    /// What happens to the file.
    pub kind: DamageKind,
    /// A pattern for the last components of its path, in which `*` stands for anything.
    pub file: Option<String>,
}

impl FileDamage {
    /// Damage to a file that matches the pattern, or to any file.
    pub fn new(kind: DamageKind, file: Option<String>) -> FileDamage {
        FileDamage { kind, file }
    }

    fn from_plan(kind: DamageKind, table: &Table<'_>) -> Option<Arc<dyn FaultEffect>> {
        Some(Arc::new(FileDamage::new(kind, table.get("file"))))
    }

    /// Whether the file with this path, relative to the node's folder, may be chosen.
    pub fn matches(&self, path: &str) -> bool {
        let Some(pattern) = &self.file else { return true };
        let path = format!("/{path}");
        let pattern = format!("/{pattern}");
        let mut parts = pattern.rsplit('*');
        let before_last = parts.next().and_then(|last| path.strip_suffix(last));
        before_last.and_then(|rest| parts.try_fold(rest, |rest, part| Some(&rest[..rest.rfind(part)?]))).is_some()
    }
}

impl FaultEffect for FileDamage {
    fn actions(&self, context: &mut FaultContext<'_>) -> Vec<FaultAction> {
        context.targets.iter().map(|node| FaultAction::Kill(*node)).collect()
    }

    fn damages_file(&self) -> Option<&FileDamage> {
        Some(self)
    }

    fn options(&self) -> String {
        self.file.clone().unwrap_or_default()
    }
}

impl fmt::Display for FileDamage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.kind == DamageKind::FlipBit { FLIP_BIT.name } else { TRUNCATE_FILE.name })?;
        self.file.as_ref().map_or(Ok(()), |file| write!(f, " {file}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_matches_whole_components_at_the_end_of_a_path() {
        let matches =
            |pattern: &str| FileDamage::new(DamageKind::FlipBit, Some(pattern.into())).matches("data/wal/0.wal");
        assert_eq!(["0.wal", "*.wal", "wal/*", "data/*/0.*", "*"].map(matches), [true; 5]);
        assert_eq!([".wal", "wal", "al/*", "*.snap", "0.wal*l"].map(matches), [false; 5]);
    }
}
