//! Released names, kept so that existing programs compile.

pub use crate::{PlantedBug as Planted, ReplicationMode as Sending, SubmitResult as Submitted};
