//! The handlers of system calls, but for those of the network and the disk, which are beside these
//! parts.
//!
//! A handler decodes its call, asks the parts that its signature names, and returns what happens to
//! the thread. A call that has blocked is dispatched again, so a handler must be repeatable.

pub(crate) mod bytecode;
pub(crate) mod clocks;
pub(crate) mod futex;
pub(crate) mod identities;
pub(crate) mod ipc;
pub(crate) mod limits;
pub(crate) mod machine;
pub(crate) mod open;
pub(crate) mod poll;
pub(crate) mod processes;
pub(crate) mod project_files;
pub(crate) mod pty;
pub(crate) mod python_hook;
pub(crate) mod signals;
pub(crate) mod sockets;
pub(crate) mod terminal;
pub(crate) mod timers;
