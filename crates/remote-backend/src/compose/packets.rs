//! Counts the packets that a container gets from others, by the kernel's statistics of its network.

use std::collections::BTreeMap;
use std::fs;

/// Our own probes of a container's port cause up to this many for each start.
const PROBE_PACKETS: u64 = 8;

/// The first and the latest count of each start of a container, by its process id.
#[derive(Default)]
pub(crate) struct PacketMeter(BTreeMap<u32, [u64; 2]>);

impl PacketMeter {
    pub fn sample(&mut self, pid: u32) {
        if let Some(count) = received_packets(pid) {
            self.0.entry(pid).or_insert([count; 2])[1] = count;
        }
    }

    /// False if nothing could be measured.
    pub fn is_idle(&self) -> bool {
        !self.0.is_empty() && self.0.values().all(|[first, last]| *last <= first + PROBE_PACKETS)
    }
}

/// TCP and UDP, without those of the loopback device, which healthchecks use.
fn received_packets(pid: u32) -> Option<u64> {
    let protocols = fs::read_to_string(format!("/proc/{pid}/net/snmp")).ok()?;
    let devices = fs::read_to_string(format!("/proc/{pid}/net/dev")).ok()?;
    let segments = proc_table_number(&protocols, "Tcp:", 9)?;
    let datagrams = proc_table_number(&protocols, "Udp:", 0)?;
    let own_packets = proc_table_number(&devices, "lo:", 1)?;
    Some((segments + datagrams).saturating_sub(own_packets))
}

/// The number in a column of the named row, in a table such as `/proc/net/snmp`.
pub fn proc_table_number(table: &str, row: &str, column: usize) -> Option<u64> {
    table.lines().find_map(|line| line.trim().strip_prefix(row)?.split_whitespace().nth(column)?.parse().ok())
}
