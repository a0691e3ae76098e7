//! Finds where a client's messages begin in AMQP 0-9-1, MQTT and NATS. Their publishes have no reply by
//! default, and clients write many at once.

use std::fmt::Debug;

use crate::framing::{BodySize, FrameReader, LineReader, PrefixBuffer, StreamData, parse_decimal};
use crate::protocol::{Decoded, Undecodable, require};

#[derive(Debug, Default)]
pub(super) struct BrokerMessages {
    /// The only candidate, until the stream contradicts it.
    reader: Option<Box<dyn MessageReader>>,
    has_found_message: bool,
}

impl BrokerMessages {
    pub fn detect(first_byte: u8, has_server_sent: bool) -> Self {
        let reader: Option<Box<dyn MessageReader>> = match (first_byte, has_server_sent) {
            (b'A', false) => Some(Box::<AmqpReader>::default()),
            (MQTT_CONNECT, false) => Some(Box::<MqttReader>::default()),
            (b'C', true) => Some(Box::<NatsReader>::default()),
            _ => None,
        };
        Self { reader, has_found_message: false }
    }

    pub fn is_recognised(&self) -> bool {
        self.has_found_message && self.reader.is_some()
    }

    /// The positions of the messages that these bytes reveal.
    pub fn read(&mut self, bytes: &[u8], position: u64) -> Vec<u64> {
        let mut data = StreamData { bytes, position };
        let mut starts = Vec::new();
        while let Some(reader) = &mut self.reader
            && !data.bytes.is_empty()
        {
            match reader.read(&mut data) {
                Ok(start) => starts.extend(start),
                Err(Undecodable) => self.reader = None,
            }
        }
        self.has_found_message |= !starts.is_empty();
        starts
    }
}

trait MessageReader: Debug + Send + Sync {
    /// Consumes some of the data. Once the protocol is certain, it returns the position of each message,
    /// at the latest with the message's last byte.
    fn read(&mut self, data: &mut StreamData<'_>) -> Decoded<Option<u64>>;
}

const AMQP_HEADER: [u8; 8] = *b"AMQP\0\0\x09\x01";
const AMQP_METHOD: u8 = 1;
const AMQP_CONTENT_HEADER: u8 = 2;
const AMQP_CONTENT_BODY: u8 = 3;
const AMQP_HEARTBEAT: u8 = 8;

/// A message is a heartbeat, or a method frame with the frames of its content.
#[derive(Debug, Default)]
struct AmqpReader {
    header: FrameReader<8>,
    has_header: bool,
    frames: FrameReader<7>,
}

impl MessageReader for AmqpReader {
    fn read(&mut self, data: &mut StreamData<'_>) -> Decoded<Option<u64>> {
        if !self.has_header {
            let no_body = |header| require(header == AMQP_HEADER).map(|()| BodySize { length: 0, keep: 0 });
            self.has_header = self.header.read(data, no_body)?.is_some();
            return Ok(None);
        }
        let frame = self.frames.read(data, amqp_body_size)?;
        Ok(frame.filter(|frame| matches!(frame.header[0], AMQP_METHOD | AMQP_HEARTBEAT)).map(|frame| frame.start))
    }
}

fn amqp_body_size([frame_type, _, _, size @ ..]: [u8; 7]) -> Decoded<BodySize> {
    require(matches!(frame_type, AMQP_METHOD | AMQP_CONTENT_HEADER | AMQP_CONTENT_BODY | AMQP_HEARTBEAT))?;
    // One more byte ends the frame.
    Ok(BodySize { length: u32::from_be_bytes(size) as usize + 1, keep: 0 })
}

const MQTT_CONNECT: u8 = 0x10;
/// The start of the protocol's name, with its length: `MQTT`, or `MQIsdp` in version 3.1.
const MQTT_NAMES: [&[u8]; 2] = [b"\0\x04MQTT", b"\0\x06MQIs"];
/// A length has at most four bytes, of seven bits each.
const MQTT_LENGTH_BITS: u32 = 28;

/// A message is a control packet.
#[derive(Debug, Default)]
struct MqttReader {
    next: MqttPart,
    /// The start of the first packet's body.
    name: PrefixBuffer,
}

#[derive(Clone, Copy, Debug, Default)]
enum MqttPart {
    #[default]
    PacketType,
    Length {
        so_far: usize,
        bits: u32,
    },
    Body {
        bytes_left: usize,
    },
}

impl MessageReader for MqttReader {
    fn read(&mut self, data: &mut StreamData<'_>) -> Decoded<Option<u64>> {
        match self.next {
            MqttPart::PacketType => {
                let start = data.position;
                data.take_up_to(1);
                self.next = MqttPart::Length { so_far: 0, bits: 0 };
                if start > 0 {
                    require(MQTT_NAMES.contains(&self.name.as_bytes()))?;
                    return Ok(Some(start));
                }
            }
            MqttPart::Length { so_far, bits } => {
                require(bits < MQTT_LENGTH_BITS)?;
                let byte = data.take_up_to(1)[0];
                let length = so_far | (usize::from(byte & 0x7f) << bits);
                self.next = match byte {
                    0x80.. => MqttPart::Length { so_far: length, bits: bits + 7 },
                    _ => MqttPart::Body { bytes_left: length },
                };
            }
            MqttPart::Body { bytes_left: 0 } => self.next = MqttPart::PacketType,
            MqttPart::Body { bytes_left } => {
                let part = data.take_up_to(bytes_left);
                self.name.push(part, MQTT_NAMES[0].len());
                self.next = MqttPart::Body { bytes_left: bytes_left - part.len() };
            }
        }
        Ok(None)
    }
}

/// A message is a line, and after `PUB` or `HPUB` a payload.
#[derive(Debug, Default)]
struct NatsReader {
    lines: LineReader,
    payload_bytes_left: usize,
}

impl MessageReader for NatsReader {
    fn read(&mut self, data: &mut StreamData<'_>) -> Decoded<Option<u64>> {
        if self.payload_bytes_left > 0 {
            self.payload_bytes_left -= data.take_up_to(self.payload_bytes_left).len();
            return Ok(None);
        }
        let Some(line) = self.lines.read(data) else { return Ok(None) };
        let mut words = line.trim_ascii().split(u8::is_ascii_whitespace);
        match words.next().unwrap_or_default().to_ascii_uppercase().as_slice() {
            b"PUB" | b"HPUB" => {
                let size = words.next_back().and_then(parse_decimal).ok_or(Undecodable)?;
                self.payload_bytes_left = size.saturating_add("\r\n".len());
            }
            b"CONNECT" | b"SUB" | b"UNSUB" | b"PING" | b"PONG" => {}
            _ => return Err(Undecodable),
        }
        Ok(Some(self.lines.start))
    }
}
