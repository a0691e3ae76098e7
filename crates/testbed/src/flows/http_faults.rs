//! The `http-error` faults of a container's helper, and the lines that control them.

use std::collections::BTreeMap;

use base::Rng;
use fault::HttpFilter;

use super::http::HttpInterceptor;
use super::packet;

pub(super) const HTTP: &str = "http ";

/// The log prefix that gives a packet to a fault's filter. The helper sends the result with `mark`.
pub fn http_prefix(fault: u32, direction: usize, mark: u32) -> String {
    format!("{HTTP}{fault} {direction} {mark}")
}

/// Sets or removes the filter of a fault in a helper, and returns the previous one with its counts.
/// `exchange` sends a line to the helper, and returns its reply.
///
/// # Errors
/// What the helper has printed instead.
pub fn replace_http_filter(
    fault: u32,
    filter: Option<&HttpFilter>,
    exchange: impl FnOnce(&str) -> String,
) -> Result<Option<HttpFilter>, String> {
    let reply = exchange(&format!("{HTTP}{}", serde_json::json!([fault, filter])));
    serde_json::from_str(&reply).map_err(|_| reply)
}

/// By fault.
#[derive(Default)]
pub(super) struct HttpFaults(BTreeMap<u32, HttpInterceptor>);

impl HttpFaults {
    /// The helper's side of [`replace_http_filter`].
    pub fn replace(&mut self, request: &str) -> serde_json::Result<String> {
        let previous = match serde_json::from_str::<(u32, Option<HttpFilter>)>(request)? {
            (fault, Some(filter)) => self.0.insert(fault, HttpInterceptor::new(filter)),
            (fault, None) => self.0.remove(&fault),
        };
        serde_json::to_string(&previous.map(|interceptor| interceptor.filter))
    }

    /// Takes a packet that was logged with an [`http_prefix`]. Returns those to send, with their marks.
    pub fn accept(&mut self, prefix: &str, packet: &[u8], rng: &mut Rng) -> Vec<(u32, Vec<u8>)> {
        let numbers: Vec<u32> = prefix.split(' ').filter_map(|word| word.parse().ok()).collect();
        let [fault, direction @ (0 | 1), mark] = numbers[..] else { return Vec::new() };
        if let Some(interceptor) = self.0.get_mut(&fault)
            && let Some(forged) = interceptor.intercept(direction as usize, packet, rng)
        {
            return forged.into_iter().map(|(_, packet)| (mark, packet)).collect();
        }
        let mut segments = packet::segments(packet);
        segments.iter_mut().for_each(|segment| packet::set_checksums(segment));
        segments.into_iter().map(|segment| (mark, segment)).collect()
    }
}
