//! Keeps Unix sockets from connecting two nodes, although the nodes share a file system. Abstract
//! sockets belong to a network namespace, and need no help.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;

use rustix::fs::{Mode, OFlags, ResolveFlags, Stat};
use rustix::io::Errno;

use super::address::RawAddress;
use crate::legacy::CallResult;
use crate::world::World;

impl World {
    pub(super) fn bind_unix(&mut self, index: usize, path: &[u8]) -> CallResult {
        let result = self.execute(index);
        if let Some(file) = result.filter(|result| *result == 0).and_then(|_| self.socket_file(index, path)) {
            self.network.unix_sockets.insert((file.st_dev, file.st_ino), self.processes[index].node);
            self.adopt_socket(self.processes[index].node, &file);
        }
        Ok(result.into())
    }

    /// Refuses the socket of another node, as on a network file system. The clients' node is exempt,
    /// because commands such as `ready` run there in place of a node.
    pub(super) fn check_unix_peer(&self, index: usize, address: &RawAddress) -> Result<(), Errno> {
        let node = self.processes[index].node;
        let file = address.path().filter(|_| node != self.client_node()).and_then(|path| self.socket_file(index, path));
        match file.and_then(|file| self.network.unix_sockets.get(&(file.st_dev, file.st_ino))) {
            Some(owner) if *owner != node => Err(Errno::CONNREFUSED),
            _ => Ok(()),
        }
    }

    /// The socket that a thread finds at a path.
    fn socket_file(&self, index: usize, path: &[u8]) -> Option<Stat> {
        let (tid, flags) = (self.processes[index].tid, OFlags::PATH | OFlags::CLOEXEC);
        let path = std::fs::read_link(format!("/proc/{tid}/cwd")).ok()?.join(OsStr::from_bytes(path));
        let root = rustix::fs::open(format!("/proc/{tid}/root"), flags, Mode::empty()).ok()?;
        // The kernel refuses `..` if anything on the machine was renamed meanwhile.
        let open = || rustix::fs::openat2(&root, &path, flags, Mode::empty(), ResolveFlags::IN_ROOT);
        let file = std::iter::repeat_with(open).find(|result| !matches!(result, Err(Errno::AGAIN)))?.ok()?;
        let stat = rustix::fs::fstat(file).ok()?;
        (stat.st_mode & libc::S_IFMT == libc::S_IFSOCK).then_some(stat)
    }
}
