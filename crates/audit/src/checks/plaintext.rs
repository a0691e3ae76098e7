//! `plaintext`: writes marked values, and looks for them and for credentials on the links.
//!
//! Packets are captured only inside the network namespaces of the run. On loopback other programs
//! share the interface, so there only the audit's own connections are searched.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::os::fd::OwnedFd;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use base::NodeId;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD as BASE64;
use etherparse::{IpNumber, Ipv4Header, TcpHeader, UdpHeader};
use rustix::net::sockopt::{self, Timeout};
use rustix::net::{self, AddressFamily, RecvFlags, SocketFlags, SocketType};
use testbed::ClientNamespace;

use super::{Check, CheckResult, LoadGate, Stage};
use crate::bytes;
use crate::outcome::{Finding, Outcome, Severity, count};
use crate::target::{Login, Target};

pub const CHECK: Check =
    Check::new("plaintext", "marked values and credentials cannot be read on any link", Stage::DuringRun(run));

/// For how long the capture goes on after the write, so that replicas get it.
const REPLICATION_WAIT: Duration = Duration::from_secs(1);
/// How much of each direction of a connection is searched.
const MAX_FLOW_BYTES: usize = 1 << 20;

/// The payload that has gone from one address to another, in the order of arrival.
type Flows = BTreeMap<(SocketAddr, SocketAddr), Vec<u8>>;

/// Bytes that must not be on a link.
struct Marker {
    what: String,
    is_credential: bool,
    spellings: Vec<Vec<u8>>,
}

fn run(target: &Target<'_>, gate: LoadGate) -> CheckResult {
    drop(gate);
    target.wait_until(Target::is_ready)?;
    let login = target.login(&[]);
    let mut markers = vec![Marker::text("a key of the load", &target.site().prefix)];
    let credential = |(value, place): (&String, &String)| Marker {
        is_credential: true,
        ..Marker::text(&format!("`{place}`"), value)
    };
    markers.extend(target.plan.credentials.iter().map(credential));
    let networks: Vec<ClientNamespace> =
        NodeId::all(target.system.nodes()).filter_map(|node| target.nodes.as_host_processes()?.network(node)).collect();
    let clients = Some(target.nodes.clients()).filter(ClientNamespace::is_separate);
    if login.is_ok() {
        target.wait_until(Target::is_over)?;
    }
    let (mut flows, written) = capture(&[networks.clone(), Vec::from_iter(clients)].concat(), || {
        let written = login.and_then(|login| write_marked(target, &login, &mut markers));
        std::thread::sleep(if networks.is_empty() { Duration::ZERO } else { REPLICATION_WAIT });
        written
    })?;
    let is_node = |address: &SocketAddr| node_at(target, address).is_some();
    let between_nodes = flows.keys().any(|(from, to)| is_node(from) && is_node(to));
    let missing = match written {
        Err(reason) => Some(format!("no marked value was written: {reason}")),
        Ok(own) if networks.is_empty() => {
            flows = own;
            (target.system.nodes() > 1)
                .then(|| "links between nodes can be read only with `testbed = \"namespaces\"`".into())
        }
        Ok(_) => flows.is_empty().then(|| "no packet was captured".into()),
    };
    let quiet =
        if target.system.nodes() > 1 && !between_nodes && missing.is_none() { "; none between nodes" } else { "" };
    let summary = format!("{} searched{quiet}", count(flows.values().map(Vec::len).sum(), "byte"));
    Ok(Outcome::new(summary, findings(target, &flows, &markers)).unless_missing(missing))
}

/// Writes and reads marked keys. Returns the bytes sent on the audit's own connections.
fn write_marked(target: &Target<'_>, login: &Login, markers: &mut Vec<Marker>) -> Result<Flows, String> {
    let keys = target.keys("marked");
    let mut flows = Flows::new();
    markers.push(Marker::text("the marked key", &keys.site.prefix));
    target.create(login, &keys)?;
    let write = target.operation(crate::settings::Action::Write, &keys)?;
    if write.is_plain() {
        markers.push(Marker::number(write.request.argument));
    } else if !target.has_own_keys(login) {
        return Err("the requests have neither a `{key}` nor a value to mark".into());
    }
    let mut call = |node: NodeId, invocation| {
        let mut session = target.session(login, &keys, node);
        let reply = session.call(invocation, target.timeout);
        let sent = if target.system.driver.uses_tls() {
            session.connection.map(|it| it.on_wire)
        } else {
            Some(reply.sent.concat())
        };
        let link = (SocketAddr::from(([0; 4], 0)), target.route(None, node).address);
        flows.entry(link).or_default().extend(sent.unwrap_or_default());
        reply
    };
    target.call_any(NodeId(0), |node| call(node, &write))?;
    let reads = target.operations.state_reads(&keys);
    target.servers().for_each(|node| drop(reads.first().map(|read| call(node, read))));
    Ok(flows)
}

fn node_at(target: &Target<'_>, address: &SocketAddr) -> Option<NodeId> {
    let nodes = &target.site().layout.nodes;
    let is_at = |node: &&sut::NodeAddress| {
        node.ip == address.ip() && (!node.ip.is_loopback() || node.ports.values().any(|port| *port == address.port()))
    };
    nodes.iter().find(is_at).map(|node| node.node)
}

fn findings(target: &Target<'_>, flows: &Flows, markers: &[Marker]) -> Vec<Finding> {
    let mut credentials = BTreeSet::new();
    let mut with_clients = BTreeSet::new();
    let mut between_nodes = BTreeSet::new();
    for ((from, to), payload) in flows {
        let ends = [from, to].map(|address| node_at(target, address));
        let [from, to] = ends.map(|node| node.map_or("a client".into(), |node| node.to_string()));
        for marker in markers.iter().filter(|it| it.spellings.iter().any(|bytes| bytes::find(payload, bytes).is_some()))
        {
            let evidence = match ends {
                _ if marker.is_credential => &mut credentials,
                [Some(_), Some(_)] => &mut between_nodes,
                _ => &mut with_clients,
            };
            evidence.insert(format!("from {from} to {to}: {}", marker.what));
        }
    }
    let findings = [
        ("plaintext-credentials", "credentials can be read on the network", credentials),
        ("plaintext-clients", "data can be read between clients and nodes", with_clients),
        ("plaintext-peers", "data can be read between nodes", between_nodes),
    ];
    findings
        .into_iter()
        .filter_map(|(rule, title, lines)| Finding::if_any(rule, Severity::High, title, lines.into_iter().collect()))
        .collect()
}

impl Marker {
    /// Matches a text as raw bytes, in hexadecimal, and in Base64 at each alignment.
    fn text(what: &str, text: &str) -> Marker {
        let bytes = text.as_bytes();
        let mut spellings = vec![bytes.to_vec(), hex::encode(bytes).into_bytes()];
        let aligned = (0..3).filter_map(|skip| bytes.get(skip..)).map(|rest| &rest[..rest.len() / 3 * 3]);
        spellings.extend(aligned.filter(|part| part.len() >= 6).map(|part| BASE64.encode(part).into_bytes()));
        Marker { what: what.into(), is_credential: false, spellings }
    }

    /// A number as text, as 64 bits, and as a varint.
    fn number(number: u64) -> Marker {
        let mut marker = Marker::text(&format!("the marked value {number}"), &number.to_string());
        let groups = (0..64).step_by(7).map(|shift| number >> shift).take_while(|rest| *rest > 0);
        let varint = groups.map(|rest| rest as u8 & 0x7f | u8::from(rest > 0x7f) << 7).collect();
        marker.spellings.extend([number.to_le_bytes().to_vec(), number.to_be_bytes().to_vec(), varint]);
        marker
    }
}

/// Captures the IPv4 packets that arrive in these networks while `work` runs.
fn capture<T>(networks: &[ClientNamespace], work: impl FnOnce() -> T) -> Result<(Flows, T), String> {
    let sockets = networks.iter().map(open_in).collect::<Result<Vec<_>, _>>()?;
    let is_done = &AtomicBool::new(false);
    base::thread::scope(|scope| {
        let readers: Vec<_> = sockets.iter().map(|socket| scope.spawn(move || read_flows(socket, is_done))).collect();
        let result = std::panic::catch_unwind(std::panic::AssertUnwindSafe(work));
        is_done.store(true, Ordering::Relaxed);
        let flows = readers.into_iter().flat_map(|reader| reader.join().expect("a reader has panicked")).collect();
        Ok((flows, result.unwrap_or_else(|panic| std::panic::resume_unwind(panic))))
    })
}

/// Opens a packet socket, and only if its thread has entered the network.
fn open_in(network: &ClientNamespace) -> Result<OwnedFd, String> {
    let open = || -> Result<OwnedFd, Box<dyn std::error::Error>> {
        network.enter()?;
        let socket =
            net::socket_with(AddressFamily::PACKET, SocketType::DGRAM, SocketFlags::CLOEXEC, Some(net::eth::IP))?;
        sockopt::set_socket_timeout(&socket, Timeout::Recv, Some(Duration::from_millis(20)))?;
        sockopt::set_socket_recv_buffer_size(&socket, 8 << 20)?;
        Ok(socket)
    };
    let opened = base::thread::scope(|scope| scope.spawn(|| open().map_err(|error| error.to_string())).join());
    opened.expect("nothing in it panics").map_err(|error| format!("packets cannot be captured: {error}"))
}

fn read_flows(socket: &OwnedFd, is_done: &AtomicBool) -> Flows {
    let mut flows = Flows::new();
    let mut buffer = vec![0; 64 << 10];
    while !is_done.load(Ordering::Relaxed) {
        let Ok((length, _)) = net::recv(socket, &mut buffer[..], RecvFlags::empty()) else { continue };
        // A node's packets to itself cross no link.
        let on_link = |(from, to, _): &(SocketAddr, SocketAddr, &[u8])| from.ip() != to.ip() && !to.ip().is_loopback();
        if let Some((from, to, payload)) = parse_packet(&buffer[..length]).filter(on_link).filter(|it| !it.2.is_empty())
        {
            let flow = flows.entry((from, to)).or_default();
            flow.extend_from_slice(if flow.len() < MAX_FLOW_BYTES { payload } else { &[] });
        }
    }
    flows
}

/// The sender, receiver and payload of a TCP or UDP packet.
pub fn parse_packet(packet: &[u8]) -> Option<(SocketAddr, SocketAddr, &[u8])> {
    let (ip, segment) = Ipv4Header::from_slice(packet).ok()?;
    let (source_port, destination_port, payload) = match ip.protocol {
        IpNumber::TCP => {
            let (tcp, payload) = TcpHeader::from_slice(segment).ok()?;
            (tcp.source_port, tcp.destination_port, payload)
        }
        IpNumber::UDP => {
            let (udp, payload) = UdpHeader::from_slice(segment).ok()?;
            (udp.source_port, udp.destination_port, payload)
        }
        _ => return None,
    };
    Some(((ip.source, source_port).into(), (ip.destination, destination_port).into(), payload))
}
