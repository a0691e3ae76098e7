//! The simulation tests of gossip. They share one binary, so that the simulator is compiled for the
//! protocol only once.

mod bugs;
mod common;
mod random;
