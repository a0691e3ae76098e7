//! The names of earlier releases, kept so that programs that use them still compile.

pub use crate::{Location as Place, Scalar as Plain, ValueError as Wrong};
