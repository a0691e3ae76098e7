//! The frame format on connections between nodes, and between a client and a node.
//!
//! A frame is `length: u32` (little endian, counting what follows), `kind: u8`, then the payload.
//! The first frame of a connection is a [`FrameKind::Hello`] that identifies the side that
//! connected. A connection between nodes carries messages only from that side; a client's
//! connection carries them both ways. The testbed's relays forward, delay and drop whole frames,
//! and know nothing else about them.

use base::{Bytes, ByzantineModes, NodeId};

use crate::actor::DecodeError;

/// The longest frame that is accepted. A larger length means that the peer speaks another protocol.
pub const MAX_FRAME: usize = 64 << 20;

/// Bytes of a frame before its payload.
pub const HEADER: usize = 5;

/// The kind of a frame's payload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum FrameKind {
    /// Identifies the side that connected. See [`Hello`].
    Hello = 1,
    /// A message of the protocol.
    Message = 2,
    /// Requests the node's status. The payload is empty.
    Probe = 3,
    /// The node's observation, as JSON.
    Observation = 4,
}

/// A frame of a built-in node: one of the [`FrameKind`]s, or one that controls Byzantine behaviour.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Frame {
    /// A frame of one of the [`FrameKind`]s.
    Usual(FrameKind, Bytes),
    /// From the runner: be Byzantine in these ways until the next such frame.
    Lie(ByzantineModes),
    /// A message from a Byzantine node. It is handled like any other, and counted.
    Lied(Bytes),
}

/// The kinds of the frames that are not in [`FrameKind`].
const BYZANTINE_MODES: u8 = 5;
const BYZANTINE_MESSAGE: u8 = 6;

/// Appends the frame that makes a node Byzantine, or honest again.
pub fn put_byzantine_modes(buffer: &mut Vec<u8>, modes: ByzantineModes) {
    put_raw(buffer, BYZANTINE_MODES, &[modes.bits()]);
}

/// Appends a message from a Byzantine node.
pub fn put_byzantine_message(buffer: &mut Vec<u8>, message: &[u8]) {
    put_raw(buffer, BYZANTINE_MESSAGE, message);
}

/// Like [`open_frame`], but also accepts the frames of Byzantine nodes.
///
/// # Errors
///
/// If the frame is malformed.
pub fn open_any(frame: &Bytes) -> Result<Frame, DecodeError> {
    match frame.get(4..) {
        Some([BYZANTINE_MODES, bits]) => Ok(Frame::Lie(ByzantineModes::from_bits(*bits))),
        Some([BYZANTINE_MESSAGE, ..]) => Ok(Frame::Lied(frame.slice(HEADER..))),
        _ => open_frame(frame).map(|(kind, payload)| Frame::Usual(kind, payload)),
    }
}

/// The first frame of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Hello {
    /// The connecting side claims to be this node. Hosts append their cluster's eight-byte id to
    /// the payload.
    Node(NodeId),
    /// The connecting side is a client.
    Client,
}

impl Hello {
    /// The payload of the hello frame.
    pub fn encode(self) -> [u8; 3] {
        match self {
            Hello::Node(node) => {
                let [low, high] = node.0.to_le_bytes();
                [1, low, high]
            }
            Hello::Client => [2, 0, 0],
        }
    }

    /// Reads the payload of a hello frame.
    pub fn decode(payload: &[u8]) -> Result<Self, DecodeError> {
        match payload {
            [1, low, high] => Ok(Hello::Node(NodeId(u16::from_le_bytes([*low, *high])))),
            [2, 0, 0] => Ok(Hello::Client),
            _ => Err(DecodeError(format!("hello of {} bytes", payload.len()))),
        }
    }
}

/// Appends a frame to `buffer`.
pub fn put_frame(buffer: &mut Vec<u8>, kind: FrameKind, payload: &[u8]) {
    put_raw(buffer, kind as u8, payload);
}

#[inline]
fn put_raw(buffer: &mut Vec<u8>, kind: u8, payload: &[u8]) {
    buffer.extend_from_slice(&(payload.len() as u32 + 1).to_le_bytes());
    buffer.push(kind);
    buffer.extend_from_slice(payload);
}

/// The size in bytes of the whole frame at the front of `buffer`, header included; `None` if more
/// bytes are needed.
pub fn frame_size(buffer: &[u8]) -> Result<Option<usize>, DecodeError> {
    let Some(prefix) = buffer.first_chunk::<4>() else { return Ok(None) };
    let length = u32::from_le_bytes(*prefix) as usize;
    if length == 0 || length > MAX_FRAME {
        return Err(DecodeError(format!("frame of {length} bytes")));
    }
    Ok((buffer.len() >= 4 + length).then_some(4 + length))
}

/// Splits a whole frame into kind and payload. `frame` must be as long as [`frame_size`] said.
pub fn open_frame(frame: &Bytes) -> Result<(FrameKind, Bytes), DecodeError> {
    let kind = match frame.get(4) {
        Some(1) => FrameKind::Hello,
        Some(2) => FrameKind::Message,
        Some(3) => FrameKind::Probe,
        Some(4) => FrameKind::Observation,
        other => return Err(DecodeError(format!("frame of kind {other:?}"))),
    };
    Ok((kind, frame.slice(HEADER..)))
}
