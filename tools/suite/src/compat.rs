//! Released names that have moved, and the released form of `expect`.

pub(crate) mod expected_words;

pub use testbed::child::spawn_tied;
