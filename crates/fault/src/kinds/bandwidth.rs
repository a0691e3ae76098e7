//! The `bandwidth` fault: links carry a limited number of bits per second, behind a bounded queue.

use crate::action::FaultAction;
use crate::fault::{FaultContext, FaultEffect};
use crate::packet::PacketRule;
use crate::registry::{FaultImpact, FaultKind, Requirement};
use base::units::parse_size;
use plan::reference::field;
use plan::{FromValue, Item, Table, ValueError};
use std::fmt;
use std::num::NonZeroU64;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

/// The links to and from the targets have little bandwidth.
pub static BANDWIDTH: FaultKind = FaultKind {
    name: "bandwidth",
    about: "each link to and from the node carries only so many bits per second in each direction",
    effect: "packets wait in a queue, and are dropped when it is full; TCP slows down",
    reveals: "heartbeats stuck behind bulk data, followers that never catch up, send buffers that grow without limit",
    evidence: "packets were sent at that rate on an affected link; those that queued or were dropped are counted",
    phrase: Some("the bandwidth was limited{options} on {links}"),
    impact: FaultImpact::Other,
    needs: &[Requirement::LinkRules],
    options: &[
        field(
            "bandwidth",
            "a rate like `500kbit/s`, `10Mbit/s` or `2MB/s`",
            "`1Mbit/s`; 100 kbit/s to 10 Mbit/s in a random schedule",
            "the limit, with IP and TCP headers",
        ),
        field("queue", "duration", "`200ms`", "a packet that would wait longer than this is dropped"),
    ],
    read: |table| read(table, 1_000_000),
    draw: |table, rng| read(table, *rng.pick(&[100_000, 300_000, 1_000_000, 3_000_000, 10_000_000])),
};

fn read(table: &Table<'_>, default_bits: u64) -> Option<Arc<dyn FaultEffect>> {
    let bandwidth = table.get("bandwidth").or(NonZeroU64::new(default_bits).map(Bandwidth))?;
    Some(Arc::new(BandwidthLimit { bandwidth, queue: table.or_declared(BANDWIDTH.options, "queue") }))
}

#[derive(Debug)]
struct BandwidthLimit {
    bandwidth: Bandwidth,
    queue: Duration,
}

impl FaultEffect for BandwidthLimit {
    fn actions(&self, context: &mut FaultContext<'_>) -> Vec<FaultAction> {
        context.packet_actions(PacketRule { bandwidth: Some(self.bandwidth), queue: self.queue, ..PacketRule::CLEAR })
    }

    fn options(&self) -> String {
        self.bandwidth.to_string()
    }
}

impl fmt::Display for BandwidthLimit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "bandwidth {}", self.options())
    }
}

/// Bits per second. It is parsed from text like `10Mbit/s` or `2MB/s`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Bandwidth(NonZeroU64);

/// The units of bits, largest first.
const UNITS: [(&str, f64); 4] = [("Gbit", 1e9), ("Mbit", 1e6), ("kbit", 1e3), ("bit", 1.0)];

impl Bandwidth {
    /// The rate in whole bytes, and at least 1.
    pub fn bytes_per_second(self) -> u64 {
        self.0.get().div_ceil(8)
    }

    pub(crate) fn transmission_time(self, bytes: usize) -> Duration {
        Duration::from_nanos(bytes as u64 * 8_000_000_000 / self.0)
    }
}

impl FromStr for Bandwidth {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let bits = |amount: &str| match UNITS.iter().find_map(|(unit, bits)| Some((amount.strip_suffix(unit)?, bits))) {
            Some((number, bits)) => {
                Some((number.trim().parse::<f64>().ok().filter(|it| it.is_finite())? * bits) as u64)
            }
            // A bare number could mean bits or bytes.
            None if amount.ends_with('B') => parse_size(amount).ok()?.checked_mul(8),
            None => None,
        };
        let per_second = text.trim().replace("bps", "bit/s");
        let bits = per_second.strip_suffix("/s").and_then(bits).and_then(NonZeroU64::new);
        bits.map(Bandwidth).ok_or_else(|| format!("`{text}` is not a bandwidth"))
    }
}

impl fmt::Display for Bandwidth {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let bits = self.0.get() as f64;
        let (unit, factor) = UNITS.into_iter().find(|(_, factor)| bits >= *factor).unwrap_or(UNITS[3]);
        write!(f, "{} {unit}/s", bits / factor)
    }
}

impl FromValue for Bandwidth {
    fn kind() -> String {
        "a bandwidth like `10Mbit/s` or `2MB/s`".to_owned()
    }

    fn from_value(item: &Item) -> Result<Self, ValueError> {
        item.as_str().and_then(|text| text.parse().ok()).ok_or_else(|| ValueError::kind::<Self>(item))
    }

    fn literal(&self) -> String {
        format!("\"{}bit/s\"", self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bandwidth_is_written_in_bits_or_bytes_and_is_above_zero() {
        let shown = |text: &str| text.parse::<Bandwidth>().ok().map(|bandwidth| bandwidth.to_string());
        assert_eq!(shown("1.5Mbit/s").as_deref(), Some("1.5 Mbit/s"));
        assert_eq!(shown("64 kbit/s").as_deref(), Some("64 kbit/s"));
        assert_eq!(shown("10Mbps").as_deref(), Some("10 Mbit/s"));
        assert_eq!(shown("2MB/s").as_deref(), Some("16 Mbit/s"));
        for wrong in ["0bit/s", "-1Mbit/s", "1000/s", "1Mbit", "1Mb/s", "infbit/s", ""] {
            assert_eq!(shown(wrong), None, "{wrong}");
        }
    }
}
