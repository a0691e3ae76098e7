//! The simulation tests of the ring store. They share one binary, so that the simulator is compiled
//! for the protocol only once.

mod bugs;
mod common;
mod random;
