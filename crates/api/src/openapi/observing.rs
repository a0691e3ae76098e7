//! Sends requests to fresh objects, and collects the observations that `judging` decides on.
//!
//! - `experiment` sends operations in turn, and `views` reads what they may have changed.
//! - `subject`: both of them for the trial engine.

pub(crate) mod experiment;
pub(crate) mod subject;
pub(crate) mod views;
