//! Opens a listening socket on the loopback device of a container.
//!
//! A socket stays in the network namespace in which it was made. Root makes it on a thread that has
//! entered the container's. For other users a helper makes it, and sends it over a Unix socket.

use std::fs::File;
use std::io::{self, BufRead, Write};
use std::net::{Ipv4Addr, TcpListener};
use std::os::fd::AsFd;

use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

use crate::compose::engine::ContainerState;
use crate::compose::socket_channel;
use crate::compose::tools::HostTools;

pub(crate) const HELPER: &str = "listen";

pub(crate) fn open(tools: &HostTools<'_>, container: &ContainerState, port: u16) -> io::Result<TcpListener> {
    match container.local_pid() {
        Some(pid) if testbed::is_root() => open_on_thread(pid, port),
        _ => open_in_helper(tools, container, port),
    }
}

fn open_on_thread(pid: u32, port: u16) -> io::Result<TcpListener> {
    let namespace = File::open(format!("/proc/{pid}/ns/net"))?;
    let thread = base::thread::spawn(move || {
        move_into_link_name_space(namespace.as_fd(), Some(LinkNameSpaceType::Network))?;
        TcpListener::bind((Ipv4Addr::LOCALHOST, port))
    });
    thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

fn open_in_helper(tools: &HostTools<'_>, container: &ContainerState, port: u16) -> io::Result<TcpListener> {
    let path = tools.docker.folder().join("listen.sock");
    socket_channel::request(&path, &port.to_string(), |mount| tools.helper(HELPER, container, mount)).map(Into::into)
}

/// The helper. Its arguments are the port, and the path of the Unix socket.
pub(crate) fn serve(arguments: &[String], _: &mut dyn BufRead, _: &mut dyn Write) -> io::Result<()> {
    let [port, path] = arguments else { return Err(io::Error::other("it needs a port and a path")) };
    let port: u16 = port.parse().map_err(io::Error::other)?;
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port))?;
    socket_channel::send(listener.as_fd(), path)
}
