//! The options and the result of a drawn order of threads.

use std::time::Duration;

/// Lets threads take turns by random priorities.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ThreadOrder {
    /// Whether it is for the nodes' threads, or else for those of test commands.
    pub is_for_nodes: bool,
    /// Their entries are switch points, and in Go all their lines.
    pub functions: Vec<String>,
    /// How often each function or line is a switch point.
    pub limit: u64,
    /// One in so many switch points is a change point, at which its thread gets the lowest priority.
    pub one_in: u64,
    /// The change points, if they are not drawn. Each is a place and the number of its pass, like `pay#2`.
    pub changes: Option<Vec<String>>,
    /// For how long the thread at the first change point does not run.
    pub starvation: Duration,
}

/// What a [`ThreadOrder`] has done.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OrderStats {
    /// How often a thread has come to a switch point.
    pub points: u64,
    /// How often another one has then gone first.
    pub switches: u64,
    /// As [`ThreadOrder::changes`].
    pub changes: Vec<String>,
}
