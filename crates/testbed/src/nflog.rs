//! Receives the packets that a rule of nftables logs with `log group`.

use std::io;

use calls::netlink::{attribute, attributes};

use crate::namespaces::netlink::Netlink;

// From linux/netfilter/nfnetlink_log.h.
const NFULNL_MSG_CONFIG: u16 = 4 << 8 | 1;
const NFULA_CFG_CMD: u16 = 1;
const NFULA_CFG_MODE: u16 = 2;
const NFULA_CFG_QTHRESH: u16 = 5;
const NFULA_PAYLOAD: u16 = 9;
const NFULA_PREFIX: u16 = 10;

pub(crate) struct LoggedPacket {
    /// The `prefix` of the rule.
    pub prefix: String,
    /// From its IP header on.
    pub bytes: Vec<u8>,
}

/// The only reader of one group in a network namespace.
pub(crate) struct PacketLog(Netlink);

impl PacketLog {
    /// Fails if the group has a reader already.
    pub fn open(group: u16) -> io::Result<PacketLog> {
        let socket = Netlink::open_for(rustix::net::netlink::NETFILTER)?;
        socket.enlarge_buffer();
        // struct nfgenmsg
        let header = [[0, 0], group.to_be_bytes()].concat();
        let bind = attribute(NFULA_CFG_CMD, &[1]);
        let copy_whole_packets = attribute(NFULA_CFG_MODE, &[0, 0, 0xff, 0xff, 2, 0]);
        let deliver_at_once = attribute(NFULA_CFG_QTHRESH, &1u32.to_be_bytes());
        socket.request(NFULNL_MSG_CONFIG, 0, &[header, bind, copy_whole_packets, deliver_at_once])?;
        Ok(PacketLog(socket))
    }

    /// Waits for each next packet, without end. After an overrun some are missing.
    pub fn packets(self) -> impl Iterator<Item = LoggedPacket> {
        let mut buffer = Vec::new();
        let receive = move || {
            let messages = self.0.receive(&mut buffer).unwrap_or_default();
            Vec::from_iter(messages.into_iter().filter_map(|(_, message)| parse(message)))
        };
        std::iter::repeat_with(receive).flatten()
    }
}

fn parse(message: &[u8]) -> Option<LoggedPacket> {
    let find = |wanted| attributes(message.get(4..)?).find(|(kind, _)| *kind == wanted).map(|(_, value)| value);
    let prefix = String::from_utf8_lossy(find(NFULA_PREFIX)?).trim_end_matches('\0').to_string();
    Some(LoggedPacket { prefix, bytes: find(NFULA_PAYLOAD)?.to_vec() })
}
