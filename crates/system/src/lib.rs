//! The first interface to systems under test, kept so that released programs compile. New code
//! implements `Deployment` and `Driver` of the crate `sut` (package `assize-sut`).

#![forbid(unsafe_code)]

mod compat;

#[doc(hidden)]
pub use compat::*;
