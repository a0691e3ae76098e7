//! The state of an application, as its databases hold it: which rows have changed, and how to go
//! back. The caller brings sockets and clocks, as a [`StoreNetwork`].
//!
//! - [`Stores`]: all stores of a run, with marks, changes and the undo.
//! - `discovery`: the list of products, and which of them listens at a port.
//! - `logins`: guesses users and passwords from the services' settings. Pure.
//! - `store`: what a product implements. `postgres`, `mysql`, `sqlite` and `redis` do.
//! - `sql`: marks and net changes on top of a journal of rows, for all SQL products.

mod discovery;
mod hex;
mod logins;
mod mysql;
mod network;
mod postgres;
mod redis;
mod sql;
mod sqlite;
mod store;
mod stores;
mod tables;

pub use network::{ServiceDescription, StoreConnection, StoreFuture, StoreNetwork};
pub use store::KeyChange;
pub use stores::{Mark, Stores};
pub use tables::{Row, RowChange, Table};
