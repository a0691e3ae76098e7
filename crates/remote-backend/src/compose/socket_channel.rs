//! Gets a socket from a helper in a container, which may open what a user other than root may not.

use std::fs::{self, Permissions};
use std::io::{self, IoSlice, IoSliceMut};
use std::mem::MaybeUninit;
use std::os::fd::{BorrowedFd, OwnedFd};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::UnixDatagram;
use std::path::Path;
use std::process::Command;

use rustix::net::{
    self, RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer, SendAncillaryMessage, SendFlags,
};

/// Runs a helper with `argument` and the path of a Unix socket. `helper` gets the option of
/// `docker run` that mounts that path.
pub(crate) fn request(
    path: &Path,
    argument: &str,
    helper: impl FnOnce(&str) -> Result<Command, testbed::Error>,
) -> io::Result<OwnedFd> {
    let _ = fs::remove_file(path);
    let channel = UnixDatagram::bind(path)?;
    // The helper is another user. The folder keeps everybody else out.
    fs::set_permissions(path, Permissions::from_mode(0o666))?;
    let helper = helper(&format!("--volume={0}:{0}", path.display()));
    let output = helper.and_then(|mut helper| testbed::command_output(helper.arg(argument).arg(path)));
    output.map_err(|error| io::Error::other(error.to_string()))?;
    receive(&channel)
}

fn receive(channel: &UnixDatagram) -> io::Result<OwnedFd> {
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut control = RecvAncillaryBuffer::new(&mut space);
    let flags = RecvFlags::DONTWAIT | RecvFlags::CMSG_CLOEXEC;
    net::recvmsg(channel, &mut [IoSliceMut::new(&mut [0])], &mut control, flags)?;
    let socket = control.drain().find_map(|message| match message {
        RecvAncillaryMessage::ScmRights(mut sockets) => sockets.next(),
        _ => None,
    });
    socket.ok_or_else(|| io::Error::other("the helper has sent no socket"))
}

/// The helper's side.
pub(crate) fn send(socket: BorrowedFd<'_>, path: &str) -> io::Result<()> {
    let channel = UnixDatagram::unbound()?;
    channel.connect(path)?;
    let sockets = [socket];
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut control = SendAncillaryBuffer::new(&mut space);
    control.push(SendAncillaryMessage::ScmRights(&sockets));
    net::sendmsg(&channel, &[IoSlice::new(&[0])], &mut control, SendFlags::empty())?;
    Ok(())
}
