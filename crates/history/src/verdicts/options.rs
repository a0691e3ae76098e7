//! The options that every checker takes: threads, search budget, limits and certificates.

use crate::verdicts::limit::Limit;

/// How to check.
#[derive(Clone, Debug)]
pub struct Options {
    /// The number of threads; with 1, everything runs on the caller's thread.
    pub threads: usize,
    /// The history comes from an assize run: a function that was invoked but never `ok` turns
    /// `valid` into `unknown`, because it was not tested. Imported histories are checked as they
    /// are.
    pub own_run: bool,
    /// Return an order as the certificate of a valid verdict.
    pub certificate: bool,
    /// Have the independent verifier confirm every verdict; one that it rejects becomes `unknown`.
    /// If an order is found cheaply and verifies, the checker is not run at all.
    pub recheck: bool,
    /// The maximum number of anomalies to explain; the rest are only counted.
    pub anomalies: usize,
    /// The maximum number of configurations in the exact search of one key.
    pub budget: usize,
    /// The bounds of bounded staleness.
    pub staleness: Bound,
    /// The initial value of every register, as the history writes it; `None` means empty.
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

/// The bounds of bounded staleness.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Bound {
    /// The maximum age of a read, in nanoseconds.
    pub time_ns: Option<u64>,
    /// The maximum number of writes that a read may miss.
    pub versions: Option<u64>,
}
