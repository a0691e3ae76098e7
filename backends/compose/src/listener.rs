//! Opens a listening socket on the loopback device of a container.
//!
//! A socket stays in the network namespace in which it was made. Root makes it on a thread that has
//! entered the container's. For other users a helper makes it, and sends it over a Unix socket.

use std::fs::{self, File, Permissions};
use std::io::{self, BufRead, IoSlice, IoSliceMut, Write};
use std::mem::MaybeUninit;
use std::net::{Ipv4Addr, TcpListener};
use std::os::fd::AsFd;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::UnixDatagram;

use rustix::net::{
    self, RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer, SendAncillaryMessage, SendFlags,
};
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

use crate::engine::ContainerState;
use crate::tools::HostTools;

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
    let _ = fs::remove_file(&path);
    let channel = UnixDatagram::bind(&path)?;
    // The helper is another user. The folder keeps everybody else out.
    fs::set_permissions(&path, Permissions::from_mode(0o666))?;
    let helper = tools.helper(HELPER, container, &format!("--volume={0}:{0}", path.display()));
    let output = helper.and_then(|mut helper| testbed::command_output(helper.arg(port.to_string()).arg(&path)));
    output.map_err(|error| io::Error::other(error.to_string()))?;
    receive(&channel)
}

fn receive(channel: &UnixDatagram) -> io::Result<TcpListener> {
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut control = RecvAncillaryBuffer::new(&mut space);
    let flags = RecvFlags::DONTWAIT | RecvFlags::CMSG_CLOEXEC;
    net::recvmsg(channel, &mut [IoSliceMut::new(&mut [0])], &mut control, flags)?;
    let socket = control.drain().find_map(|message| match message {
        RecvAncillaryMessage::ScmRights(mut sockets) => sockets.next(),
        _ => None,
    });
    socket.map(TcpListener::from).ok_or_else(|| io::Error::other("the helper has sent no socket"))
}

/// The helper. Its arguments are the port, and the path of the Unix socket.
pub(crate) fn serve(arguments: &[String], _: &mut dyn BufRead, _: &mut dyn Write) -> io::Result<()> {
    let [port, path] = arguments else { return Err(io::Error::other("it needs a port and a path")) };
    let port: u16 = port.parse().map_err(io::Error::other)?;
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port))?;
    let channel = UnixDatagram::unbound()?;
    channel.connect(path)?;
    let sockets = [listener.as_fd()];
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut control = SendAncillaryBuffer::new(&mut space);
    control.push(SendAncillaryMessage::ScmRights(&sockets));
    net::sendmsg(&channel, &[IoSlice::new(&[0])], &mut control, SendFlags::empty())?;
    Ok(())
}
