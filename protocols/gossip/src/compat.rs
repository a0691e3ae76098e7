//! Released names, kept so that existing programs compile.

pub use crate::{ClientRequest as Ask, MemberStatus as Standing, PlantedBug as Planted};
