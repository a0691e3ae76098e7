//! Released names, kept so that existing programs compile.

pub use crate::{Limitation as Lack, SweepReport as Swept};
