//! The options that every checker takes: threads, search budget, limits and certificates.

use crate::limit::Limit;

/// How to check.
#[derive(Clone, Debug)]
pub struct Options {
    /// Threads to use; 1 keeps to the caller's.
    pub threads: usize,
    /// The history is of a run of ours: a function that was asked and never `ok` makes a valid
    /// verdict `unknown`, because nothing of it was tested. An imported history is judged as it is.
    pub own_run: bool,
    /// Return an order as the certificate of a valid verdict.
    pub certificate: bool,
    /// Return no verdict that was not checked by the definitions, apart from the checker
    /// (`check::certificate`); one that does not hold becomes `unknown`. An order
    /// that is found at once and holds decides alone.
    pub recheck: bool,
    /// Explain at most so many anomalies; the rest is counted.
    pub anomalies: usize,
    /// Give up an exact search of one key after so many configurations.
    pub budget: usize,
    /// The bounds of bounded staleness.
    pub staleness: Bound,
    /// What every register holds at first, as the history calls it; nothing if `None`.
    pub initial: Option<String>,
    /// Stops the check from outside, with verdict `unknown`.
    pub limit: Limit,
}

impl Default for Options {
    fn default() -> Self {
        Options {
            threads: 1,
            own_run: false,
            certificate: false,
            recheck: false,
            anomalies: 8,
            budget: 2_000_000,
            staleness: Bound::default(),
            initial: None,
            limit: Limit::default(),
        }
    }
}

/// The most that is allowed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Bound {
    /// Nanoseconds.
    pub time_ns: Option<u64>,
    /// Writes that a read may have missed.
    pub versions: Option<u64>,
}
