//! Released names, kept so that existing programs compile.

pub use crate::{KeyOperation as Act, PlantedBug as Planted};
