//! The program that does in a container's network namespace what nftables cannot.
//!
//! A rule drops a packet and logs it to [`LOG_GROUP`]. With a [`queue_prefix`](super::queue_prefix)
//! the helper sends it again later, and with the prefix `reset` it sends a reset in its place. For
//! each line `PORT PEER...` of its input it resets connections, and prints their number. Port 0
//! means all. Lines and prefixes that start with `payload` are for [`PayloadFaults`], and those with
//! `toxic` for the [`ToxicRelay`]. Lines with `alias` open a [`PortAlias`].
//!
//! A DNS query whose prefix is a [`DnsAnswer`], such as `dns fail`, gets that answer.

use std::collections::BTreeMap;
use std::io::{self, BufRead, Write};
use std::net::{IpAddr, Ipv4Addr, SocketAddrV4, SocketAddrV6};
use std::os::fd::{AsRawFd, OwnedFd};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use base::thread::lock;
use base::{Rng, Seed, Time};
use etherparse::{Ipv4HeaderSlice, Ipv6HeaderSlice};
use fault::DnsAnswer;
use rustix::io::Errno;
use rustix::net::{self, AddressFamily, SendFlags, SocketType, ipproto};

use super::ipv6::Ipv6Translator;
use super::payload_faults::{MarkedPacket, PAYLOAD, PayloadFaults, sendable};
use super::port_alias::{ALIAS_PREFIX, PortAlias};
use super::queue::PacketQueues;
use super::toxic_control::{TOXIC_MARK, TOXIC_PREFIX, ToxicRequest};
use super::toxic_relay::ToxicRelay;
use super::{connections, packet};
use crate::namespaces::netlink::Netlink;
use crate::nflog::{LoggedPacket, PacketLog};

/// The NFLOG group on which the helper listens.
pub const LOG_GROUP: u16 = 0xa551;

/// The helper routes packets with this mark to `lo`, where a rule can drop them on arrival. A drop
/// on output would return an error to a sender of UDP, and TCP would take the packet for unsent.
pub const DISCARD_MARK: u32 = 0xa500_0000;

/// Further packets wait in the socket's buffer.
const MAX_UNREAD_PACKETS: usize = 1024;

/// Prints `ready`, and then serves until the input ends.
///
/// # Errors
/// If the sockets cannot be opened.
pub fn serve(_arguments: &[String], input: &mut dyn BufRead, output: &mut dyn Write) -> io::Result<()> {
    let log = PacketLog::open(LOG_GROUP).map_err(|error| io::Error::other(format!("NFLOG cannot be read: {error}")))?;
    let open_raw = || net::socket(AddressFamily::INET, SocketType::RAW, Some(ipproto::RAW));
    // The mark is an option of the socket, so each thread has its own.
    let raw = open_raw()?;
    let relay_raw = open_raw()?;
    add_discard_routes().map_err(|error| io::Error::other(format!("packets cannot be routed by mark: {error}")))?;
    let (sender, logged) = mpsc::sync_channel(MAX_UNREAD_PACKETS);
    let waker = sender.clone();
    base::thread::spawn(move || log.packets().try_for_each(|packet| sender.send(packet)).is_ok());
    let payload_faults = Arc::new(Mutex::new(PayloadFaults::default()));
    let shared = Arc::clone(&payload_faults);
    let toxics = Arc::new(Mutex::new(ToxicRelay::default()));
    let shared_toxics = Arc::clone(&toxics);
    base::thread::spawn(move || relay(&logged, &relay_raw, &shared, &shared_toxics));
    let mut aliases = BTreeMap::new();
    writeln!(output, "ready")?;
    for line in input.lines() {
        let line = line?;
        if let Some(request) = line.strip_prefix(PAYLOAD) {
            writeln!(output, "{}", lock(&payload_faults).replace(request, |held| send_all(&raw, &held))?)?;
            continue;
        }
        if let Some(request) = line.strip_prefix(TOXIC_PREFIX) {
            let answer = serde_json::from_str::<ToxicRequest>(request)?.apply(&mut lock(&toxics));
            // If the channel is full, the thread is awake anyway.
            let _ = waker.try_send(LoggedPacket { prefix: TOXIC_PREFIX.into(), bytes: Vec::new() });
            writeln!(output, "{answer}")?;
            continue;
        }
        let answer = match line.strip_prefix(ALIAS_PREFIX) {
            Some(request) => open_alias(request, &mut aliases).map(|()| String::new()),
            None => reset_connections(&line).map(|count| count.to_string()),
        };
        writeln!(output, "{}", answer.unwrap_or_else(|error| error.to_string()))?;
    }
    // A pod that a run has attached to outlives the helper.
    let routes = Netlink::open()?;
    let _ = routes.remove_mark_route(libc::AF_INET6, DISCARD_MARK);
    routes.remove_mark_route(libc::AF_INET, DISCARD_MARK)
}

fn reset_connections(request: &str) -> io::Result<u64> {
    let port = request.split(' ').next().and_then(|port| port.parse().ok()).filter(|port| *port != 0);
    let peers: Vec<IpAddr> = request.split(' ').filter_map(|word| word.parse().ok()).collect();
    connections::reset(&peers, port)
}

fn open_alias(request: &str, aliases: &mut BTreeMap<u16, PortAlias>) -> io::Result<()> {
    let ports: Vec<u16> = request.split(' ').filter_map(|word| word.parse().ok()).collect();
    let [alias, port] = ports[..] else { return Err(io::Error::other("it needs two ports")) };
    aliases.remove(&alias);
    aliases.insert(alias, PortAlias::open((Ipv4Addr::UNSPECIFIED, alias).into(), port)?);
    Ok(())
}

fn add_discard_routes() -> io::Result<()> {
    let routes = Netlink::open()?;
    // The container may have no IPv6.
    let _ = routes.route_mark_to_loopback(libc::AF_INET6, DISCARD_MARK);
    routes.route_mark_to_loopback(libc::AF_INET, DISCARD_MARK)
}

/// Sends each logged packet when it is due, or its reset at once.
fn relay(
    logged: &Receiver<LoggedPacket>,
    raw: &OwnedFd,
    payload_faults: &Mutex<PayloadFaults>,
    toxics: &Mutex<ToxicRelay>,
) {
    let epoch = Instant::now();
    let now = || Time::ZERO + epoch.elapsed();
    let mut queues = PacketQueues::default();
    let mut link = ToxicLink::new(raw);
    let mut rng = Seed(0).rng();
    loop {
        let timers = [queues.next_due(), lock(payload_faults).next_due(), lock(toxics).next_due()];
        let next_due = timers.into_iter().flatten().min();
        match logged.recv_timeout(next_due.map_or(Duration::MAX, |due| due.since(now()))) {
            Ok(query) if query.prefix.starts_with("dns ") => answer_query(&query, raw),
            Ok(LoggedPacket { prefix, bytes }) if prefix == "reset" => {
                packet::to_reset(&bytes).iter().for_each(|reset| send(raw, 0, reset));
            }
            Ok(LoggedPacket { prefix, bytes }) if prefix.starts_with(PAYLOAD) => {
                send_all(raw, &lock(payload_faults).accept(now(), &prefix, &bytes, &mut rng));
            }
            Ok(LoggedPacket { prefix, bytes }) if prefix == TOXIC_PREFIX => {
                link.apply(&mut lock(toxics), now(), Some(&bytes), &mut rng);
            }
            Ok(LoggedPacket { prefix, bytes }) => queues.accept(now(), &prefix, &bytes, &mut rng),
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => return,
        }
        send_all(raw, &lock(payload_faults).take_due(now()));
        link.apply(&mut lock(toxics), now(), None, &mut rng);
        while let Some((mark, mut bytes)) = queues.take_due(now()) {
            packet::set_checksums(&mut bytes);
            send(raw, mark, &bytes);
        }
    }
}

/// Carries packets of both IP versions to the relay of the toxics, and from it.
struct ToxicLink<'a> {
    ipv4: &'a OwnedFd,
    /// `None` if the kernel has no IPv6.
    ipv6: Option<OwnedFd>,
    translator: Ipv6Translator,
}

impl<'a> ToxicLink<'a> {
    fn new(ipv4: &'a OwnedFd) -> ToxicLink<'a> {
        let ipv6 = net::socket(AddressFamily::INET6, SocketType::RAW, Some(ipproto::RAW)).ok();
        ToxicLink { ipv4, ipv6, translator: Ipv6Translator::default() }
    }

    fn apply(&mut self, toxics: &mut ToxicRelay, now: Time, packet: Option<&[u8]>, rng: &mut Rng) {
        let mut forged = Vec::new();
        toxics.advance(now, rng, &mut forged);
        let translated = packet.and_then(|packet| self.translator.translate(packet));
        if let Some(packet) = translated.as_deref().or(packet)
            && toxics.accept(now, packet, rng, &mut forged)
        {
            sendable(TOXIC_MARK, packet).iter().for_each(|(_, segment)| self.send(segment));
        }
        forged.iter().for_each(|packet| self.send(packet));
    }

    fn send(&self, packet: &[u8]) {
        match (&self.ipv6, self.translator.translate_back(packet)) {
            (Some(raw), Some(segments)) => segments.iter().for_each(|segment| send_ipv6(raw, TOXIC_MARK, segment)),
            _ => send(self.ipv4, TOXIC_MARK, packet),
        }
    }
}

fn answer_query(query: &LoggedPacket, raw: &OwnedFd) {
    let answer = DnsAnswer::ALL.iter().find(|answer| answer.to_string() == query.prefix);
    if let Some(reply) = packet::udp_reply(&query.bytes, |message| answer?.response(message)) {
        send(raw, 0, &reply);
    }
}

fn send_all(raw: &OwnedFd, packets: &[MarkedPacket]) {
    packets.iter().for_each(|(mark, packet)| send(raw, *mark, packet));
}

/// A packet that cannot be sent is lost, as on any network.
pub(crate) fn send(raw: &OwnedFd, mark: u32, packet: &[u8]) {
    let Ok(header) = Ipv4HeaderSlice::from_slice(packet) else { return };
    if !set_mark(raw, mark) {
        return;
    }
    let receiver = SocketAddrV4::new(header.destination_addr(), 0);
    let send_whole = |bytes: &[u8]| net::sendto(raw, bytes, SendFlags::DONTWAIT, &receiver);
    // The kernel fragments nothing that a raw socket sends.
    if send_whole(packet) == Err(Errno::MSGSIZE) {
        let _ = packet::fragments(packet).iter().try_for_each(|fragment| send_whole(fragment).map(drop));
    }
}

fn send_ipv6(raw: &OwnedFd, mark: u32, packet: &[u8]) {
    let Ok(header) = Ipv6HeaderSlice::from_slice(packet) else { return };
    if set_mark(raw, mark) {
        let _ = net::sendto(raw, packet, SendFlags::DONTWAIT, &SocketAddrV6::new(header.destination_addr(), 0, 0, 0));
    }
}

/// Returns whether the socket's next packets have the mark.
fn set_mark(raw: &OwnedFd, mark: u32) -> bool {
    // SAFETY: the call reads the four bytes of `mark`.
    unsafe { libc::setsockopt(raw.as_raw_fd(), libc::SOL_SOCKET, libc::SO_MARK, (&raw const mark).cast(), 4) == 0 }
}
