//! The simulation tests of Raft. They share one binary, so that the simulator is compiled for the
//! protocol only once.

mod bugs;
mod common;
mod exhaustive;
mod random;
mod scripts;
mod wire;
