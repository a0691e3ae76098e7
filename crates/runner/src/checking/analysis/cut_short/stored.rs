//! Reads the cause of a run that an earlier release has cut short.

/// Only the first line of an error is stored, and its end used to introduce the others.
pub(super) fn without_introduction(line: &str) -> &str {
    line.strip_suffix("; the end of its log:").unwrap_or(line.trim_end_matches(':'))
}
