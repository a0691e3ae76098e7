//! Jobs that consist of many runs, and the views of the runs that are stored.
//!
//! - [`suite`]: runs the cases of a suite, and evaluates how well they find planted bugs.
//! - [`compare`]: the rounds of a comparison, and the runs of an earlier build as a baseline.
//! - [`capacity`]: finds the highest rate that a system sustains.
//! - [`over`]: the setting that a comparison or a capacity varies.
//! - [`search`]: tries many seeds of a reference protocol. [`shrink`] makes a failing plan smaller.
//! - [`bisect`]: `git bisect` with repeated runs.
//! - [`expected_verdicts`]: checks a table of histories against their expected verdicts.
//! - [`run_index`]: the SQLite index of stored runs, and their trends.
//! - [`serve`]: the site over that index, and the server of `--metrics`.

pub mod bisect;
pub mod capacity;
pub mod compare;
pub mod expected_verdicts;
pub mod over;
pub mod run_index;
pub mod search;
mod series;
pub mod serve;
pub mod shrink;
pub mod suite;

pub use series::{PlanText, RunSeries};
