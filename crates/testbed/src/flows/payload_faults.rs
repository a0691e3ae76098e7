//! The faults of a container's helper that read the data of packets, and the lines that control them.

use std::collections::BTreeMap;

use base::{Rng, Time};
use fault::HttpFilter;

use super::interceptor::{PayloadFilter, PayloadInterceptor};
use super::packet;

pub(super) const PAYLOAD: &str = "payload ";

/// A packet to send, after its mark.
pub(super) type MarkedPacket = (u32, Vec<u8>);

/// The log prefix that gives a packet to a fault's filter. The helper sends the result with `mark`.
pub fn payload_prefix(fault: u32, direction: usize, mark: u32) -> String {
    format!("{PAYLOAD}{fault} {direction} {mark}")
}

/// Sets or removes the filter of a fault in a helper, and returns the previous one with its counts.
/// `exchange` sends a line to the helper, and returns its reply.
///
/// # Errors
/// What the helper has printed instead.
pub fn replace_payload_filter(
    fault: u32,
    filter: Option<&PayloadFilter>,
    exchange: impl FnOnce(&str) -> String,
) -> Result<Option<PayloadFilter>, String> {
    let reply = exchange(&format!("{PAYLOAD}{}", serde_json::json!([fault, filter])));
    serde_json::from_str(&reply).map_err(|_| reply)
}

/// [`replace_payload_filter`] for an `http-error`.
///
/// # Errors
/// What the helper has printed instead.
pub fn replace_http_filter(
    fault: u32,
    filter: Option<&HttpFilter>,
    exchange: impl FnOnce(&str) -> String,
) -> Result<Option<HttpFilter>, String> {
    match replace_payload_filter(fault, filter.cloned().map(PayloadFilter::Http).as_ref(), exchange)? {
        Some(PayloadFilter::Http(previous)) => Ok(Some(previous)),
        _ => Ok(None),
    }
}

/// By fault.
#[derive(Default)]
pub(super) struct PayloadFaults(BTreeMap<u32, MarkedInterceptor>);

struct MarkedInterceptor {
    interceptor: PayloadInterceptor,
    /// From the prefix of its packets.
    mark: u32,
}

impl PayloadFaults {
    /// The helper's side of [`replace_payload_filter`]. `release` gets the packets that were still delayed.
    pub fn replace(&mut self, request: &str, release: impl FnOnce(Vec<MarkedPacket>)) -> serde_json::Result<String> {
        let (fault, filter): (u32, Option<PayloadFilter>) = serde_json::from_str(request)?;
        let mut previous = match filter.map(PayloadInterceptor::new) {
            Some(interceptor) => self.0.insert(fault, MarkedInterceptor { interceptor, mark: 0 }),
            None => self.0.remove(&fault),
        };
        if let Some(previous) = &mut previous {
            release(previous.take_due(Time::MAX));
        }
        serde_json::to_string(&previous.map(|it| it.interceptor.into_filter()))
    }

    /// Takes a packet that was logged with a [`payload_prefix`]. Returns those to send.
    pub fn accept(&mut self, now: Time, prefix: &str, packet: &[u8], rng: &mut Rng) -> Vec<MarkedPacket> {
        let numbers: Vec<u32> = prefix.split(' ').filter_map(|word| word.parse().ok()).collect();
        let [fault, direction @ (0 | 1), mark] = numbers[..] else { return Vec::new() };
        let Some(active) = self.0.get_mut(&fault) else { return sendable(mark, packet) };
        active.mark = mark;
        match active.interceptor.intercept(now, direction as usize, packet, rng) {
            Some(forged) => forged.iter().flat_map(|(_, packet)| sendable(mark, packet)).collect(),
            None => sendable(mark, packet),
        }
    }

    pub fn next_due(&self) -> Option<Time> {
        self.0.values().filter_map(|it| it.interceptor.next_due()).min()
    }

    pub fn take_due(&mut self, now: Time) -> Vec<MarkedPacket> {
        self.0.values_mut().flat_map(|it| it.take_due(now)).collect()
    }
}

impl MarkedInterceptor {
    fn take_due(&mut self, now: Time) -> Vec<MarkedPacket> {
        self.interceptor.take_due(now).iter().flat_map(|packet| sendable(self.mark, packet)).collect()
    }
}

pub(super) fn sendable(mark: u32, packet: &[u8]) -> Vec<MarkedPacket> {
    let mut segments = packet::segments(packet);
    segments.iter_mut().for_each(|segment| packet::set_checksums(segment));
    segments.into_iter().map(|segment| (mark, segment)).collect()
}
