//! Drives the built binary as a user would: arguments in; exit code, output and files out.
//!
//! Tests that run a whole system do so one at a time ([`bench::alone`]), whatever the number of
//! test threads: they need the processors for themselves.

mod bench;
mod capacity;
mod cleanup;
mod commands;
mod compare;
mod earned;
mod evidence;
mod exhaust;
mod green;
mod hunt;
mod imported;
mod killed;
mod limits;
mod load;
mod maelstrom;
mod maelstrom_options;
mod nothing_dropped;
mod objects;
mod online;
mod own;
mod plans;
mod postgres;
mod power;
mod race;
mod reach;
mod readings;
mod redis;
mod room;
mod scenarios;
mod servers;
mod simulated;
mod traced;
mod virtual_limits;
mod web;
