//! Compares the nodes' own copies of the data.

mod comparison;
mod listing;
pub(crate) mod logs;

pub(crate) use comparison::ReplicaComparison;
pub(crate) use listing::{Listing, parse};
pub(crate) use logs::LogComparison;
