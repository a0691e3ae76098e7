//! Creates a node's network namespace, in which every address of the cluster is local and TCP
//! acknowledges immediately.
//!
//! TCP between programs is the kernel's own, over loopback. Its delayed acknowledgements take 40 ms
//! of real time, which a waiting program would observe. The routes therefore set `quickack`.

use std::io;
use std::os::fd::OwnedFd;

use rustix::net::{AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType};

use super::setup_error::SetupStep;

/// What makes the kernel's buffers and timers the same in every run.
const SETTINGS: [(&str, &str); 7] = [
    ("ipv4/tcp_moderate_rcvbuf", "0"),
    ("ipv4/tcp_rmem", "4096 67108864 67108864"),
    ("ipv4/tcp_wmem", "4096 67108864 67108864"),
    ("ipv4/tcp_autocorking", "0"),
    ("ipv4/tcp_slow_start_after_idle", "0"),
    ("ipv4/tcp_no_metrics_save", "1"),
    ("ipv6/conf/all/disable_ipv6", "1"),
];

/// Gives the calling thread a network of its own and sets it up. Returns the network.
pub fn make() -> io::Result<OwnedFd> {
    // SAFETY: takes a number; this thread has no sockets that it would lose.
    if unsafe { libc::unshare(libc::CLONE_NEWNET) } != 0 {
        return Err(SetupStep::Network.refused(io::Error::last_os_error()));
    }
    for (name, value) in SETTINGS {
        // An older kernel may not have them all, and does without.
        let _ = std::fs::write(format!("/proc/sys/net/{name}"), value);
    }
    let link = NetlinkSocket::open()?;
    link.raise_loopback()?;
    link.route([127, 0, 0, 0], 8, Some([127, 0, 0, 1]))?;
    link.route([127, 0, 0, 1], 32, Some([127, 0, 0, 1]))?;
    link.route([10, 0, 0, 0], 23, None)?;
    Ok(std::fs::File::open("/proc/thread-self/ns/net")?.into())
}

const LOOPBACK: u32 = 1;

/// A netlink socket for configuring the namespace.
struct NetlinkSocket(OwnedFd);

impl NetlinkSocket {
    fn open() -> io::Result<NetlinkSocket> {
        let flags = SocketFlags::CLOEXEC;
        let socket = rustix::net::socket_with(AddressFamily::NETLINK, SocketType::RAW, flags, None)?;
        Ok(NetlinkSocket(socket))
    }

    /// Sends a request and waits for its acknowledgement.
    fn ask(&self, kind: u16, flags: u16, body: &[u8]) -> io::Result<()> {
        let mut message = Vec::new();
        message.extend_from_slice(&(16 + body.len() as u32).to_le_bytes());
        message.extend_from_slice(&kind.to_le_bytes());
        message.extend_from_slice(&(flags | (libc::NLM_F_REQUEST | libc::NLM_F_ACK) as u16).to_le_bytes());
        message.extend_from_slice(&[0; 8]);
        message.extend_from_slice(body);
        rustix::net::send(&self.0, &message, SendFlags::empty())?;
        let mut answer = [0; 1024];
        let (length, _) = rustix::net::recv(&self.0, &mut answer, RecvFlags::empty())?;
        match answer[..length].get(16..20).map(|code| i32::from_le_bytes([code[0], code[1], code[2], code[3]])) {
            Some(0) => Ok(()),
            Some(code) => Err(io::Error::from_raw_os_error(-code)),
            None => Err(io::Error::other("the kernel's answer is too short")),
        }
    }

    fn raise_loopback(&self) -> io::Result<()> {
        // struct ifinfomsg: family, type, index, flags, which flags change
        let mut body = vec![0; 4];
        body.extend_from_slice(&LOOPBACK.to_le_bytes());
        body.extend_from_slice(&(libc::IFF_UP as u32).to_le_bytes());
        body.extend_from_slice(&(libc::IFF_UP as u32).to_le_bytes());
        self.ask(libc::RTM_NEWLINK, 0, &body)
    }

    /// Makes addresses local.
    fn route(&self, to: [u8; 4], length: u8, source: Option<[u8; 4]>) -> io::Result<()> {
        let scope = libc::RT_SCOPE_HOST;
        // struct rtmsg: family, lengths of destination and source, type of service, table,
        // protocol, scope, type, flags
        let mut body =
            vec![libc::AF_INET as u8, length, 0, 0, libc::RT_TABLE_LOCAL, 2, scope, libc::RTN_LOCAL, 0, 0, 0, 0];
        let mut put = |kind: u16, value: &[u8]| {
            body.extend_from_slice(&(4 + value.len() as u16).to_le_bytes());
            body.extend_from_slice(&kind.to_le_bytes());
            body.extend_from_slice(value);
        };
        put(libc::RTA_DST, &to);
        put(libc::RTA_OIF, &LOOPBACK.to_le_bytes());
        if let Some(source) = source {
            put(libc::RTA_PREFSRC, &source);
        }
        const QUICKACK: u16 = 15; // RTAX_QUICKACK
        let metric: Vec<u8> =
            [8u16.to_le_bytes(), QUICKACK.to_le_bytes()].concat().into_iter().chain(1u32.to_le_bytes()).collect();
        put(libc::RTA_METRICS, &metric);
        self.ask(libc::RTM_NEWROUTE, (libc::NLM_F_CREATE | libc::NLM_F_REPLACE) as u16, &body)
    }
}
