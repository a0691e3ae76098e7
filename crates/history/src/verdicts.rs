//! Plain data that the checkers and the certificate verifier share. Nothing here checks a history.
//!
//! - [`Verdict`]: `valid`, `unknown` or `invalid`.
//! - [`AnomalyType`]: the stable kind of every anomaly; [`AnomalyLocation`]: where it is;
//!   [`AnomalyFacts`]: what else its checker knows about it.
//! - [`Options`]: how to check; [`Limit`]: cancels a check and reports its progress.
//! - [`SequentialModel`]: the sequential specification of an object; [`Interval`]: one operation.
//! - [`models`]: which consistency model of registers implies which.
//! - Transactions: [`level`] (isolation levels), [`Class`] (the anomalies that they forbid),
//!   [`Edge`] (a dependency), [`Commits`] (a commit order that proves a level).
//! - [`prefetch`] and [`sort`]: two helpers for passes over long histories.
//!
//! Users import these types through the crate `check`.

#![deny(unsafe_code)]

mod anomaly;
mod anomaly_type;
mod commits;
mod edge;
mod facts;
pub mod level;
mod limit;
mod location;
pub mod models;
mod options;
#[allow(unsafe_code, reason = "the prefetch instruction takes a raw pointer")]
pub mod prefetch;
mod sequential;
pub mod sort;
mod verdict;

pub use anomaly::{Class, Classes, TxnAnomaly, Variant, class_bit};
pub use anomaly_type::AnomalyType;
pub use commits::{Commits, Rule};
pub use edge::{Edge, EdgeKind};
pub use facts::{AnomalyFacts, RequestFacts, TransactionFacts, ViolationFacts, WrongField};
pub use level::{LEVELS, Level};
pub use limit::Limit;
pub use location::AnomalyLocation;
pub use options::{Bound, Options};
pub use sequential::{Budget, Interval, IntervalOf, SearchResult, SequentialModel};
pub use verdict::Verdict;
