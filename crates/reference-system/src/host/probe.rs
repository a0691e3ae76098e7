//! Queries a running node for its status and its runtime counters.

use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use base::ByzantineModes;
use proto::wire::{self, FrameKind, Hello};
use serde::{Deserialize, Serialize};

/// The status of a node: what its actor reports, and what its runtime has counted since the process
/// started.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeStatus {
    /// The node: `n1`.
    pub node: String,
    /// The protocol's name for its role, such as `leader`.
    pub role: String,
    /// The epoch in which it has the role.
    pub epoch: u64,
    /// The actor's gauges.
    pub gauges: BTreeMap<String, u64>,
    /// Microseconds since the node started.
    pub uptime_us: u64,
    /// Processor time of the whole process, all threads, user and system, in microseconds.
    pub cpu_us: u64,
    /// Syncs that made writes durable.
    pub fsyncs: u64,
    /// Bytes written to the log.
    pub appended_bytes: u64,
    /// Rounds of the loop.
    pub rounds: u64,
    /// Messages delivered to the actor.
    pub received: u64,
    /// Messages that the actor sent.
    pub sent: u64,
    /// Messages that were dropped because a peer was disconnected or too slow.
    pub dropped: u64,
    /// Connections that were closed because of malformed frames.
    pub malformed: u64,
    /// Connected clients, including this probe.
    pub clients: u64,
}

/// The bytes that request a node's status on a new connection.
pub fn probe_request() -> Vec<u8> {
    let mut request = Vec::new();
    wire::put_frame(&mut request, FrameKind::Hello, &Hello::Client.encode());
    wire::put_frame(&mut request, FrameKind::Probe, &[]);
    request
}

/// The bytes that make a node Byzantine, or honest again ([`ByzantineModes::NONE`]), on a new
/// connection. The response is its status.
pub fn byzantine_request(modes: ByzantineModes) -> Vec<u8> {
    let mut request = Vec::new();
    wire::put_frame(&mut request, FrameKind::Hello, &Hello::Client.encode());
    wire::put_byzantine_modes(&mut request, modes);
    wire::put_frame(&mut request, FrameKind::Probe, &[]);
    request
}

/// Parses the response to [`probe_request`] from the bytes so far. `None` means more are needed.
///
/// # Errors
///
/// If the bytes are malformed.
pub fn read_observation(mut bytes: &[u8]) -> io::Result<Option<NodeStatus>> {
    while let Some(size) = wire::frame_size(bytes).map_err(invalid_data)? {
        let (frame, rest) = bytes.split_at(size);
        match wire::open_frame(&base::Bytes::copy_from_slice(frame)).map_err(invalid_data)? {
            (FrameKind::Observation, json) => return serde_json::from_slice(&json).map(Some).map_err(invalid_data),
            // Skip any messages that the protocol sends to new clients.
            _ => bytes = rest,
        }
    }
    Ok(None)
}

/// Requests the status of the node at `addr`. Blocks for at most `timeout`.
pub fn probe(addr: SocketAddr, timeout: Duration) -> io::Result<NodeStatus> {
    let deadline = Instant::now() + timeout;
    let mut stream = TcpStream::connect_timeout(&addr, timeout)?;
    stream.set_nodelay(true)?;
    stream.set_write_timeout(Some(timeout))?;
    stream.write_all(&probe_request())?;
    let mut bytes = Vec::new();
    loop {
        if let Some(seen) = read_observation(&bytes)? {
            return Ok(seen);
        }
        let left = deadline.saturating_duration_since(Instant::now());
        if left.is_zero() {
            return Err(io::ErrorKind::TimedOut.into());
        }
        stream.set_read_timeout(Some(left))?;
        let mut chunk = [0; 4096];
        match stream.read(&mut chunk)? {
            0 => return Err(io::ErrorKind::UnexpectedEof.into()),
            n => bytes.extend_from_slice(&chunk[..n]),
        }
    }
}

fn invalid_data(error: impl std::error::Error + Send + Sync + 'static) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, error)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_observation_is_read_past_greetings_and_only_once_it_is_whole() {
        let seen = NodeStatus { node: "n1".into(), role: "leader".into(), epoch: 3, ..NodeStatus::default() };
        let mut bytes = Vec::new();
        wire::put_frame(&mut bytes, FrameKind::Message, b"welcome");
        wire::put_frame(&mut bytes, FrameKind::Observation, &serde_json::to_vec(&seen).unwrap());
        for cut in 0..bytes.len() {
            assert_eq!(read_observation(&bytes[..cut]).unwrap(), None, "after {cut} bytes");
        }
        assert_eq!(read_observation(&bytes).unwrap(), Some(seen));
        assert!(read_observation(&[0; 4]).is_err(), "no frame is empty");
    }
}
