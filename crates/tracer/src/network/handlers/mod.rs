//! The system calls on sockets. A handler decodes its call, asks the [`Network`](super::Network),
//! and returns what happens to the thread.

mod arguments;
mod bind;
mod connect;
mod datagrams;
mod message;
mod options;
mod outcomes;
mod stream;

pub(crate) use self::bind::{bind, listen, multipath_socket};
pub(crate) use self::connect::{connect, getpeername};
pub(crate) use self::options::{getsockopt, setsockopt};
pub(crate) use self::stream::{is_local_send, send_queue, shutdown, socket_transfer, splice, stops_before_send};
