//! What a run leaves for people.
//!
//! - `findings`: names a violation after its bug, and stores its evidence. `explanation` puts it in words.
//! - `reproducer`: a Python script that shows it without assize.
//! - `record`: what was tested, masked and left behind, and how far `learning` has come.
//! - `reach`: why the other writes were not learnt.
//! - `logs`: what the application has logged, for an error.
//! - For a recording: its `replay_summary`, each `suspect`, and each `recorded_finding`.

pub(crate) mod explanation;
pub(crate) mod findings;
pub(crate) mod learning;
pub(crate) mod logs;
pub(crate) mod reach;
pub(crate) mod record;
pub(crate) mod recorded_finding;
pub(crate) mod replay_summary;
mod reproducer;
pub(crate) mod suspect;
