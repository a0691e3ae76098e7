//! Released names, kept so that existing programs compile.

pub use crate::{CLOCK_RESOLUTION as STEP, PlantedBug as Planted, Query as Question};
