//! The simulation tests of PBFT. They share one binary, so that the simulator is compiled for the
//! protocol only once.

mod bugs;
mod byzantine;
mod common;
mod random;
mod restart;
