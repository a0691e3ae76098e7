//! Checks the host before anything is started: its disk, the system's programs, free ports, and
//! whether packets can be dropped and delayed.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::io;
use std::net::{IpAddr, Ipv4Addr, TcpListener, UdpSocket};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use plan::Document;
use sut::{Driver, DriverKind, Launch, PortSpec, Servers, System, SystemKind};
use testbed::RunTag;

use super::{delay, links};
use crate::ssh::protocol::{HostCheck, HostFacts, HostPlan};

/// The `f_type` of tmpfs; see statfs(2).
const TMPFS_MAGIC: u64 = 0x0102_1994;

pub(super) fn describe(folder: &Path) -> io::Result<HostFacts> {
    let space = rustix::fs::statvfs(folder)?;
    // ssh(1): the client's address and port, then the server's.
    let variable = std::env::var("SSH_CONNECTION").unwrap_or_default();
    let address = |index| Some(variable.split(' ').nth(index)?.parse::<IpAddr>().ok()?.to_canonical());
    Ok(HostFacts {
        folder: folder.to_path_buf(),
        free_bytes: space.f_bavail.saturating_mul(space.f_frsize),
        is_in_memory: u64::try_from(rustix::fs::statfs(folder)?.f_type).is_ok_and(|kind| kind == TMPFS_MAGIC),
        connection: address(0).zip(address(2)),
    })
}

/// Reads `[system]`, and finds the folders of `system.path` on this host.
pub(super) fn read_system(kinds: &[SystemKind], section: &str) -> Result<(System, Vec<PathBuf>), Box<dyn Error>> {
    let document = Document::parse("plan.toml", section).map_err(|error| error.to_string())?;
    let table = document.root().section("system");
    let client = document.root().section("client");
    let drivers = [DriverKind::new("none", Vec::new, |_, _| Some(Arc::new(NoClients)))];
    let system = SystemKind::read(kinds, &drivers, &table, Some(&client)).ok_or("`[system]` cannot be read")?;
    let patterns: Vec<String> = table.get("path").unwrap_or_default();
    Ok((system, patterns.iter().flat_map(|pattern| deployments::command::matching_paths(pattern)).collect()))
}

/// A placeholder driver: a host only starts nodes, and never runs clients.
struct NoClients;

impl Driver for NoClients {
    fn client(&self, _group: u32, _servers: &Servers<'_>) -> Box<dyn proto::client::Client> {
        unreachable!("clients run on the controller")
    }
}

pub(super) fn check(system: &System, plan: &HostPlan, tag: &RunTag) -> Result<HostCheck, Box<dyn Error>> {
    let address = plan.address;
    TcpListener::bind((address, 0)).map_err(|error| format!("nodes cannot listen on {address} there: {error}"))?;
    let Launch::Processes { ports, .. } = &system.info().launch else { return Err("there is nothing to start".into()) };
    let ports = plan.nodes.iter().map(|_| choose_ports(ports, plan, tag)).collect::<Result<_, _>>()?;
    let sources = plan.peers.iter().filter_map(|peer| source_address(*peer)).chain([address]);
    let no_filter = plan.has_link_faults.then(|| links::unavailable(tag.run())).flatten();
    let no_delay = (plan.has_link_faults && no_filter.is_none()).then(|| delay::unavailable(plan)).flatten();
    let with_host = |(why, hint)| (format!("the host {address} {why}"), hint);
    Ok(HostCheck {
        missing: system.missing(),
        versions: system.deployment.versions(),
        notes: Vec::new(),
        ports,
        sources: BTreeSet::from_iter(sources).into_iter().collect(),
        no_filter: no_filter.map(with_host),
        no_delay: no_delay.map(with_host),
        no_limits: BTreeMap::new(),
    })
}

/// Chooses a node's ports. A node that is alone on its host gets the conventional ports if they are
/// free, because firewalls are configured for those.
fn choose_ports(ports: &[PortSpec], plan: &HostPlan, tag: &RunTag) -> Result<BTreeMap<String, u16>, testbed::Error> {
    let addresses = [plan.address, Ipv4Addr::LOCALHOST.into()];
    let is_free = |port: &u16| addresses.iter().all(|address| TcpListener::bind((*address, *port)).is_ok());
    let choose = |spec: &PortSpec| {
        let mut number = spec.usual.filter(|_| plan.nodes.len() == 1);
        loop {
            match number.filter(is_free) {
                Some(number) => return Ok((spec.name.clone(), number)),
                None => number = tag.reserve_free_ports(1)?.pop(),
            }
        }
    };
    ports.iter().map(choose).collect()
}

/// Connecting a UDP socket chooses a route, and sends nothing.
fn source_address(peer: IpAddr) -> Option<IpAddr> {
    let socket = UdpSocket::bind(if peer.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" }).ok()?;
    socket.connect((peer, 9)).and_then(|()| socket.local_addr()).ok().map(|local| local.ip())
}
