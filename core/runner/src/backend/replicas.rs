//! Compares the nodes' own copies of the data.

mod comparison;
mod listing;

pub(crate) use comparison::ReplicaComparison;
pub(crate) use listing::{Listing, parse};
