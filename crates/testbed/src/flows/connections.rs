//! Resets the TCP connections of this thread's network namespace, through sock_diag(7).

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::path::Path;
use std::{fs, io};

use rustix::net::netlink::SOCK_DIAG;

use crate::namespaces::netlink::Netlink;

// From linux/sock_diag.h.
const SOCK_DIAG_BY_FAMILY: u16 = 20;
const SOCK_DESTROY: u16 = 21;
const ESTABLISHED: u32 = 1 << 1;
/// The size of `struct inet_diag_sockid`.
const ID_BYTES: usize = 48;
/// Where `struct inet_diag_msg` has the socket's inode.
const INODE_OFFSET: usize = 68;

struct OpenConnection {
    local_port: u16,
    peer: SocketAddr,
    inode: u32,
}

/// Resets the connections with these peers, on one local port or on all. Returns their number.
pub(crate) fn reset(peers: &[IpAddr], port: Option<u16>) -> io::Result<u64> {
    reset_matching(|it| peers.contains(&it.peer.ip()) && port.is_none_or(|port| port == it.local_port))
}

/// Resets the TCP connections that these processes have to these servers. Returns their number.
///
/// # Errors
/// If the kernel does not permit or support that.
pub fn reset_opened_by(processes: &[u32], servers: &[SocketAddr]) -> io::Result<u64> {
    let descriptors = processes.iter().flat_map(|pid| fs::read_dir(format!("/proc/{pid}/fd"))).flatten().flatten();
    let files = BTreeSet::from_iter(descriptors.flat_map(|descriptor| fs::read_link(descriptor.path())));
    reset_matching(|it| servers.contains(&it.peer) && files.contains(Path::new(&format!("socket:[{}]", it.inode))))
}

fn reset_matching(is_chosen: impl Fn(&OpenConnection) -> bool) -> io::Result<u64> {
    let netlink = Netlink::open_for(SOCK_DIAG)?;
    let mut count = 0;
    for family in [libc::AF_INET, libc::AF_INET6] {
        // struct inet_diag_req_v2
        let request =
            |id: &[u8]| [&[family as u8, libc::IPPROTO_TCP as u8, 0, 0], &ESTABLISHED.to_ne_bytes(), id].concat();
        let sockets = match netlink.dump(SOCK_DIAG_BY_FAMILY, &[request(&[0; ID_BYTES])]) {
            // The kernel has no IPv6.
            Err(_) if family == libc::AF_INET6 => continue,
            sockets => sockets?,
        };
        for socket in &sockets {
            let Some(inode) = socket.get(INODE_OFFSET..).and_then(<[u8]>::first_chunk) else { continue };
            let id = &socket[4..4 + ID_BYTES];
            let remote: [u8; 16] = id[20..36].try_into().unwrap_or_default();
            let peer = match (family, remote) {
                (libc::AF_INET, [a, b, c, d, ..]) => IpAddr::from([a, b, c, d]),
                _ => Ipv6Addr::from(remote).to_canonical(),
            };
            let connection = OpenConnection {
                local_port: u16::from_be_bytes([id[0], id[1]]),
                peer: SocketAddr::new(peer, u16::from_be_bytes([id[2], id[3]])),
                inode: u32::from_ne_bytes(*inode),
            };
            if !is_chosen(&connection) {
                continue;
            }
            match netlink.request(SOCK_DESTROY, 0, &[request(id)]) {
                Ok(()) => count += 1,
                Err(error) if error.kind() == io::ErrorKind::Unsupported => {
                    return Err(io::Error::other("this kernel lacks CONFIG_INET_DIAG_DESTROY"));
                }
                // It was closed meanwhile.
                Err(error) if matches!(error.raw_os_error(), Some(libc::ENOENT | libc::ESTALE)) => {}
                Err(error) => return Err(error),
            }
        }
    }
    Ok(count)
}
