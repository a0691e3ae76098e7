//! The program that does in a container's network namespace what nftables cannot.
//!
//! A rule drops a packet and logs it to [`LOG_GROUP`]. With the prefix `delay NANOS JITTER` the helper
//! sends it again later, and with `reset` it sends a reset in its place. For each line
//! `PORT PEER...` of its input it resets connections, and prints their number. Port 0 means all.

use std::collections::BTreeMap;
use std::io::{self, BufRead, Write};
use std::net::{IpAddr, SocketAddrV4};
use std::os::fd::OwnedFd;
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use base::Seed;
use rustix::net::{self, AddressFamily, SendFlags, SocketType, ipproto};

use super::{connections, packet};
use crate::namespaces::netlink::{Netlink, attribute, attributes};

/// The NFLOG group on which the helper listens.
pub const LOG_GROUP: u16 = 0xa551;

// From linux/netfilter/nfnetlink_log.h.
const NFULNL_MSG_CONFIG: u16 = 4 << 8 | 1;
const NFULA_CFG_CMD: u16 = 1;
const NFULA_CFG_MODE: u16 = 2;
const NFULA_CFG_QTHRESH: u16 = 5;
const NFULA_PAYLOAD: u16 = 9;
const NFULA_PREFIX: u16 = 10;

/// For each delay. Further packets are dropped.
const MAX_WAITING_PACKETS: usize = 16_384;

/// Prints `ready`, and then serves until the input ends.
///
/// # Errors
/// If the sockets cannot be opened.
pub fn serve(_arguments: &[String], input: &mut dyn BufRead, output: &mut dyn Write) -> io::Result<()> {
    let log = open_log().map_err(|error| io::Error::other(format!("NFLOG cannot be read: {error}")))?;
    let raw = net::socket(AddressFamily::INET, SocketType::RAW, Some(ipproto::RAW))?;
    base::thread::spawn(move || relay(&log, &Arc::new(raw)));
    writeln!(output, "ready")?;
    for line in input.lines() {
        let line = line?;
        let port = line.split(' ').next().and_then(|port| port.parse().ok()).filter(|port| *port != 0);
        let peers: Vec<IpAddr> = line.split(' ').filter_map(|word| word.parse().ok()).collect();
        match connections::reset(&peers, port) {
            Ok(count) => writeln!(output, "{count}")?,
            Err(error) => writeln!(output, "{error}")?,
        }
    }
    Ok(())
}

fn open_log() -> io::Result<Netlink> {
    let log = Netlink::open_for(net::netlink::NETFILTER)?;
    log.enlarge_buffer();
    // struct nfgenmsg; then: bind, copy whole packets, and deliver each at once.
    let header = [[0, 0], LOG_GROUP.to_be_bytes()].concat();
    let (bind, mode) = (attribute(NFULA_CFG_CMD, &[1]), attribute(NFULA_CFG_MODE, &[0, 0, 0xff, 0xff, 2, 0]));
    log.request(NFULNL_MSG_CONFIG, 0, &[header, bind, mode, attribute(NFULA_CFG_QTHRESH, &1u32.to_be_bytes())])?;
    Ok(log)
}

fn relay(log: &Netlink, raw: &Arc<OwnedFd>) {
    let (mut queues, mut rng, mut buffer) = (BTreeMap::new(), Seed(0).rng(), Vec::new());
    loop {
        // After an overrun some packets are lost, and TCP sends them again.
        for (_, message) in log.receive(&mut buffer).unwrap_or_default() {
            let find = |wanted| attributes(message.get(4..)?).find(|(kind, _)| *kind == wanted).map(|(_, value)| value);
            let (Some(prefix), Some(payload)) = (find(NFULA_PREFIX), find(NFULA_PAYLOAD)) else { continue };
            let words = String::from_utf8_lossy(prefix);
            let mut spans = words.split([' ', '\0']).filter_map(|word| word.parse().ok()).map(Duration::from_nanos);
            let Some((delay, jitter)) = spans.next().zip(spans.next()) else {
                packet::to_reset(payload).iter().for_each(|reset| send(raw, reset));
                continue;
            };
            let due = Instant::now() + rng.duration(delay.saturating_sub(jitter)..=delay + jitter);
            let _ = queues.entry(delay).or_insert_with(|| queue(Arc::clone(raw))).try_send((due, payload.to_vec()));
        }
    }
}

/// Starts a thread that sends packets in order, each when it is due.
fn queue(raw: Arc<OwnedFd>) -> mpsc::SyncSender<(Instant, Vec<u8>)> {
    let (sender, waiting) = mpsc::sync_channel::<(Instant, Vec<u8>)>(MAX_WAITING_PACKETS);
    base::thread::spawn(move || {
        for (due, mut bytes) in waiting {
            std::thread::sleep(due.saturating_duration_since(Instant::now()));
            packet::set_checksums(&mut bytes);
            send(&raw, &bytes);
        }
    });
    sender
}

fn send(raw: &OwnedFd, packet: &[u8]) {
    if let Some(&[a, b, c, d]) = packet.get(16..20) {
        // A packet that cannot be sent is lost, as on any network.
        let _ = net::sendto(raw, packet, SendFlags::empty(), &SocketAddrV4::new([a, b, c, d].into(), 0));
    }
}
