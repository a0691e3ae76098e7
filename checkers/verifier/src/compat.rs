//! The released names of items that have been renamed.

pub(crate) mod register {
    pub use crate::register::InstalledValue as Since;
}
