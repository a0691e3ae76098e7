//! Finds the servers of this machine: its Unix sockets, which a network namespace leaves in reach, and its ports.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{FileTypeExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};

use crate::process::{self, Process};
use crate::unread::SocketRow;

/// The file of a Unix socket that is bound.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct MachineSocket {
    /// Without symbolic links.
    pub path: PathBuf,
    /// Its device and its inode.
    file: (u64, u64),
}

impl MachineSocket {
    /// The sockets that are bound now, in all networks that we may look into.
    pub fn all() -> BTreeSet<MachineSocket> {
        let processes = Vec::from_iter(Process::own().into_iter().chain(process::living()));
        let mut networks = BTreeSet::new();
        let mut names = BTreeSet::new();
        for process in processes.iter().filter(|it| it.network().is_some_and(|network| networks.insert(network))) {
            let table = fs::read(format!("/proc/{}/net/unix", process.pid)).unwrap_or_default();
            names.extend(table.split(|byte| *byte == b'\n').skip(1).filter_map(bound_path).map(PathBuf::from));
        }
        // The table has each name as its server has written it.
        let (mut paths, relative): (Vec<_>, Vec<_>) = names.into_iter().partition(|name| name.is_absolute());
        if !relative.is_empty() {
            let folders = processes.iter().filter_map(|it| fs::read_link(format!("/proc/{}/cwd", it.pid)).ok());
            for folder in BTreeSet::from_iter(folders) {
                paths.extend(relative.iter().map(|name| folder.join(name)));
            }
        }
        paths.iter().filter_map(|path| MachineSocket::at(path)).collect()
    }

    /// `None` if there is no socket at this path.
    pub(super) fn at(path: &Path) -> Option<MachineSocket> {
        let file = path.metadata().ok().filter(|file| file.file_type().is_socket())?;
        Some(MachineSocket { path: path.canonicalize().ok()?, file: (file.dev(), file.ino()) })
    }

    /// Whether the calling thread finds this very file at its path.
    pub(super) fn is_in_reach(&self) -> bool {
        MachineSocket::at(&self.path).as_ref() == Some(self)
    }
}

/// The eighth column of a line of `/proc/net/unix`, unless the socket has no name or an abstract one.
fn bound_path(line: &[u8]) -> Option<&OsStr> {
    let mut rest = line;
    for _ in 0..7 {
        let start = rest.trim_ascii_start();
        rest = &start[start.iter().position(|byte| *byte == b' ')? + 1..];
    }
    (!rest.starts_with(b"@")).then(|| OsStr::from_bytes(rest))
}

/// The ports on which programs wait in the network of the calling thread.
#[derive(Clone, Debug, Default)]
pub struct MachinePorts {
    /// Those that accept connections.
    pub tcp: BTreeSet<u16>,
    /// Those that take datagrams from anybody.
    pub udp: BTreeSet<u16>,
}

impl MachinePorts {
    /// Reads the kernel's tables.
    pub fn read() -> MachinePorts {
        MachinePorts { tcp: waiting_ports(["tcp", "tcp6"]), udp: waiting_ports(["udp", "udp6"]) }
    }
}

fn waiting_ports(tables: [&str; 2]) -> BTreeSet<u16> {
    let tables = tables.map(|name| fs::read_to_string(format!("/proc/thread-self/net/{name}")).unwrap_or_default());
    let rows = tables.iter().flat_map(|table| table.lines()).filter_map(SocketRow::parse);
    rows.filter_map(|row| row.waiting_port()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_sockets_with_a_file_have_a_path() {
        let path = |rest: &str| {
            let line = format!("0000000000000000: 00000002 00000000 00010000 0001 01   734{rest}");
            bound_path(line.as_bytes()).map(|path| path.display().to_string())
        };
        assert_eq!(path(" /run/my db.sock").as_deref(), Some("/run/my db.sock"));
        assert_eq!(path(" db.sock").as_deref(), Some("db.sock"));
        assert_eq!(path(" @/tmp/abstract"), None);
        assert_eq!(path(""), None);
    }
}
