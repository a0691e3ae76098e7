//! The tracer's end of a container's standard input or terminal.

use std::fs::File;
use std::os::fd::OwnedFd;

pub(crate) struct ContainerConsole {
    /// While it is open, the container's input does not end.
    pub _input: OwnedFd,
    /// The container's log, if it has a terminal.
    pub terminal_log: Option<File>,
}
