//! The simulation tests of the commit protocols. They share one binary, so that the simulator is
//! compiled for the protocol only once.

mod blocking;
mod bugs;
mod common;
mod random;
