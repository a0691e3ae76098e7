//! Released names, kept so that existing programs compile.

pub use crate::{AcceptorResponse as Verdict, PlantedBug as Planted};
