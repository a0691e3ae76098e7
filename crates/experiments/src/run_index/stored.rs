//! Recovers what the suites of 0.6.0 and earlier have stored only as a sentence.

/// The cause of a failed case, which its message begins with.
pub(super) fn cause_in(message: &str) -> &str {
    message.split(": ").next().unwrap_or_default()
}
