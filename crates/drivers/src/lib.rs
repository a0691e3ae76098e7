//! The values of `client.kind`. A driver turns an operation into a request, and a response into an
//! outcome. Its clients take bytes and return bytes, so the same code runs on every testbed.
//!
//! - [`http`]: request templates and the steps of scenarios, over HTTP/1.x, HTTP/2, gRPC and
//!   WebSocket.
//! - [`etcd`]: etcd's key-value API.
//! - [`resp`], [`postgres`]: the protocols of Redis and PostgreSQL. [`native`] has what they share.
//! - [`stdio`]: client programs in any language, and Python scripts. It also has the system
//!   `library`, for embedded stores.
//! - [`files`], [`job`]: the built-in client programs for file systems and batch jobs.
//! - [`maelstrom`]: Maelstrom's protocol, with its nodes, clients, network and services.

pub mod etcd;
pub mod files;
pub mod http;
pub mod job;
pub mod maelstrom;
pub mod native;
pub mod postgres;
pub mod resp;
pub mod stdio;
