//! The driver for `client.kind = "postgres"`: PostgreSQL, and servers that speak its protocol.
//!
//! - `statement`: SQL templates and their defaults; `guard`: which statements are safe on a running
//!   cluster.
//! - `login`: start-up and authentication; `protocol`: transactions; `requests`: their messages.
//! - `errors`: what an error says about a transaction.

#![forbid(unsafe_code)]

mod driver;
mod errors;
mod guard;
mod login;
mod protocol;
mod reference;
mod requests;
mod statement;

pub use driver::DRIVER;
