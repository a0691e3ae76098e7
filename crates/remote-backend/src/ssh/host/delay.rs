//! Delays the packets that a node sends to others, with netem.
//!
//! The interface gets an HTB qdisc with a class and a netem queue for each peer. A packet enters a
//! class only if a rule of `links` has set its priority. All other packets bypass the queues
//! (tc-htb(8), `default 0`). Deleting the qdisc restores the kernel's default, so an interface with
//! a custom qdisc is refused.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use serde_json::Value;

use super::command::{run_tool, tool_path};
use super::watchdog::Watchdog;
use crate::ssh::protocol::{HostPlan, NodeIndex};

/// High enough to limit nothing. With a rate, netem keeps the order of packets in spite of jitter.
const RATE: &str = "100gbit";
/// The default of 1000 packets would drop some on a fast link.
const MAX_QUEUED_PACKETS: u32 = 100_000;

#[derive(Default)]
pub(super) struct DelayQueues {
    /// The handle of the HTB qdisc. Those of the queues follow it.
    handle: u16,
    /// The interface towards each peer.
    devices: BTreeMap<NodeIndex, String>,
}

impl DelayQueues {
    pub fn create(peers: Vec<(NodeIndex, IpAddr)>, watchdog: &Watchdog) -> Result<DelayQueues, String> {
        // Two runs get different handles, so that one never deletes the other's qdisc.
        let handle = 0x1000 + (std::process::id() % 0x6000) as u16;
        let devices = peers.into_iter().map(|(node, address)| Ok((node, device_towards(address)?)));
        let queues = DelayQueues { handle, devices: devices.collect::<Result<_, String>>()? };
        let root = format!("{handle:x}:");
        for device in BTreeSet::from_iter(queues.devices.values()) {
            watchdog.on_exit("tc", &["qdisc", "del", "dev", device, "root", "handle", &root])?;
            // Unlike `replace`, `add` fails if the interface has a qdisc that is not the default.
            tc(&format!("qdisc add dev {device} root handle {root} htb default 0"))?;
        }
        for (node, device) in &queues.devices {
            let class = queues.class_id(*node);
            tc(&format!(
                "class add dev {device} parent {root} classid {class} htb rate {RATE} burst 10m cburst 10m quantum 60000"
            ))?;
            queues.netem("add", *node, Duration::ZERO, Duration::ZERO)?;
        }
        Ok(queues)
    }

    /// The priority that sends a packet through the queue towards a peer.
    pub fn class(&self, to: NodeIndex) -> Option<String> {
        self.devices.contains_key(&to).then(|| self.class_id(to))
    }

    pub fn set(&self, to: NodeIndex, delay: Duration, jitter: Duration) -> Result<(), String> {
        self.netem("change", to, delay, jitter)
    }

    /// How many packets each queue has sent.
    pub fn count(&self) -> Result<Vec<(NodeIndex, u64)>, String> {
        let count = |(node, device): (&NodeIndex, &String)| {
            let qdiscs = json("tc", &["-s", "-j", "qdisc", "show", "dev", device])?;
            let queue = qdiscs.iter().find(|qdisc| qdisc["handle"] == self.queue_handle(*node));
            Ok((*node, queue.and_then(|queue| queue["packets"].as_u64()).unwrap_or(0)))
        };
        self.devices.iter().map(count).collect()
    }

    fn netem(&self, verb: &str, to: NodeIndex, delay: Duration, jitter: Duration) -> Result<(), String> {
        let device = self.devices.get(&to).ok_or("no delay was prepared")?;
        let location = format!("dev {device} parent {} handle {}", self.class_id(to), self.queue_handle(to));
        let delay = delay.as_micros();
        let jitter = jitter.as_micros();
        tc(&format!("qdisc {verb} {location} netem limit {MAX_QUEUED_PACKETS} delay {delay}us {jitter}us rate {RATE}"))
    }

    fn class_id(&self, to: NodeIndex) -> String {
        format!("{:x}:{:x}", self.handle, to + 1)
    }

    fn queue_handle(&self, to: NodeIndex) -> String {
        format!("{:x}:", self.handle + to + 1)
    }
}

/// Why the host cannot delay packets, and a hint. The qdiscs are tried in an empty network namespace.
pub(super) fn unavailable(plan: &HostPlan) -> Option<(String, String)> {
    if sut::find_program("tc").is_none() {
        return Some(("has no `tc` to delay packets with".into(), testbed::install("iproute2")));
    }
    for qdisc in ["netem", "htb"] {
        if let Err(error) =
            run_tool("unshare", &["--net", &tool_path("tc"), "qdisc", "add", "dev", "lo", "root", qdisc], "")
        {
            let why = format!("cannot use the qdisc {qdisc} ({error})");
            return Some((
                why,
                format!("load the kernel module `sch_{qdisc}` there, or use `testbed = \"namespaces\"`"),
            ));
        }
    }
    let configured = |peer: &IpAddr| {
        let device = device_towards(*peer).ok()?;
        let qdiscs = json("tc", &["-j", "qdisc", "show", "dev", &device]).ok()?;
        // The kernel's defaults have no handle, and `ffff:` is for incoming packets.
        let qdisc = qdiscs.into_iter().find(|qdisc| qdisc["handle"] != "0:" && qdisc["handle"] != "ffff:")?;
        let why = format!("has the qdisc `{}` on `{device}`, which delay would replace", qdisc["kind"].as_str()?);
        Some((why, "remove it for the run, or take the fault out".to_string()))
    };
    plan.peers.iter().filter(|peer| **peer != plan.address).find_map(configured)
}

fn device_towards(address: IpAddr) -> Result<String, String> {
    let routes = json("ip", &["-j", "route", "get", &address.to_string()])?;
    let device = routes.first().and_then(|route| route["dev"].as_str());
    device.map(String::from).ok_or_else(|| format!("there is no route to {address}"))
}

fn json(tool: &str, arguments: &[&str]) -> Result<Vec<Value>, String> {
    serde_json::from_str(&run_tool(tool, arguments, "")?).map_err(|error| format!("`{tool}` prints no JSON: {error}"))
}

/// The name of an interface has no spaces.
fn tc(command: &str) -> Result<(), String> {
    run_tool("tc", &Vec::from_iter(command.split(' ')), "").map(drop)
}
