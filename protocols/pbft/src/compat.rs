//! Released names, kept so that existing programs compile.

pub use crate::PlantedBug as Planted;

pub(crate) mod keys {
    pub use crate::keys::SimulatedKeys as Simulated;
}
