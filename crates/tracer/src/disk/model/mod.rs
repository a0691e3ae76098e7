//! The model of what a disk holds after a power cut.

pub(crate) mod cache;
pub(crate) mod image;
pub(crate) mod pages;
pub(crate) mod survival;
pub(crate) mod tree;
