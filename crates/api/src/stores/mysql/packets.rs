//! The packets of MySQL's protocol, as far as a login and text queries need them. Pure.
//!
//! A parser returns `None` if its packet is malformed.

/// A payload of this length continues in the next packet.
const MAX_PAYLOAD_BYTES: usize = 0xff_ffff;
const PROTOCOL_VERSION: u8 = 10;
const MORE_RESULTS_EXIST: u8 = 0x08;
const SALT_BYTES: usize = 20;

const OK: u8 = 0x00;
const MORE_LOGIN_DATA: u8 = 0x01;
const NULL: u8 = 0xfb;
const EOF: u8 = 0xfe;
const ERROR: u8 = 0xff;

/// Whether these are the first bytes of a server, which may also refuse the client's host.
pub fn is_greeting(bytes: &[u8]) -> bool {
    matches!(bytes, [_, 0, 0, 0, PROTOCOL_VERSION | ERROR, ..])
}

/// Splits received bytes into payloads, and frames those to send.
#[derive(Default)]
pub struct PacketCodec {
    input: Vec<u8>,
    consumed: usize,
    /// Of the next packet to send. Each command starts at 0.
    pub sequence: u8,
}

impl PacketCodec {
    /// Takes bytes from the server.
    pub fn receive(&mut self, bytes: &[u8]) {
        self.input.drain(..std::mem::take(&mut self.consumed));
        self.input.extend_from_slice(bytes);
    }

    /// `None` until a whole payload has been received.
    pub fn next_payload(&mut self) -> Option<Vec<u8>> {
        let mut rest = &self.input[self.consumed..];
        let mut parts = Vec::new();
        loop {
            let header = rest.split_off(..4)?;
            let length = little_endian(&header[..3]);
            parts.push(rest.split_off(..length)?);
            if length < MAX_PAYLOAD_BYTES {
                self.sequence = header[3].wrapping_add(1);
                self.consumed = self.input.len() - rest.len();
                return Some(parts.concat());
            }
        }
    }

    /// The packets that carry a payload.
    pub fn frame(&mut self, payload: &[u8]) -> Vec<u8> {
        let mut bytes = Vec::new();
        for start in (0..=payload.len()).step_by(MAX_PAYLOAD_BYTES) {
            let part = &payload[start..payload.len().min(start + MAX_PAYLOAD_BYTES)];
            bytes.extend_from_slice(&part.len().to_le_bytes()[..3]);
            bytes.push(self.sequence);
            bytes.extend_from_slice(part);
            self.sequence = self.sequence.wrapping_add(1);
        }
        bytes
    }
}

/// What a server sends during a login.
pub enum LoginPacket {
    /// Its first packet.
    Greeting {
        /// The server's id of this connection.
        connection_id: u32,
        /// How to prove the password.
        challenge: LoginChallenge,
    },
    /// The password must be proved in another way.
    SwitchPlugin(LoginChallenge),
    /// Whether `caching_sha2_password` has found the password in its cache.
    CacheResult {
        /// If so, the login is complete.
        is_hit: bool,
    },
    /// The server's RSA key, as PEM.
    PublicKey(String),
    /// The login has succeeded.
    Accepted,
    /// The login has failed, with this message.
    Refused(String),
}

/// How the server wants a password to be proved.
pub struct LoginChallenge {
    /// The authentication plugin, such as `mysql_native_password`.
    pub plugin: String,
    /// The bytes to hash the password with.
    pub salt: Vec<u8>,
}

impl LoginPacket {
    /// Reads the payload of one packet.
    pub fn parse(mut payload: &[u8]) -> Option<LoginPacket> {
        Some(match *payload.split_off_first()? {
            PROTOCOL_VERSION => greeting(payload)?,
            EOF => {
                let plugin = take_terminated(&mut payload)?;
                LoginPacket::SwitchPlugin(LoginChallenge {
                    plugin,
                    salt: payload.iter().copied().take(SALT_BYTES).collect(),
                })
            }
            MORE_LOGIN_DATA if payload.len() > 1 => LoginPacket::PublicKey(str::from_utf8(payload).ok()?.into()),
            MORE_LOGIN_DATA => LoginPacket::CacheResult { is_hit: payload == [3] },
            OK => LoginPacket::Accepted,
            ERROR => LoginPacket::Refused(error_message(payload)?),
            _ => return None,
        })
    }
}

fn greeting(mut payload: &[u8]) -> Option<LoginPacket> {
    let _version = take_terminated(&mut payload)?;
    let connection_id = little_endian(payload.split_off(..4)?) as u32;
    let mut salt = payload.split_off(..8)?.to_vec();
    let _capabilities_and_status = payload.split_off(..19)?;
    salt.extend_from_slice(payload.split_off(..SALT_BYTES - 8)?);
    let _end_of_salt = take_terminated(&mut payload)?;
    let challenge = LoginChallenge { plugin: take_terminated(&mut payload)?, salt };
    Some(LoginPacket::Greeting { connection_id, challenge })
}

/// The reply to a query of one or more statements.
#[derive(Default)]
pub struct QueryReply {
    /// The rows of each statement that has columns. NULL is empty.
    pub results: Vec<Vec<Vec<String>>>,
    /// The server's message, if a statement has failed.
    pub error: Option<String>,
    expected: ReplyPart,
}

#[derive(Default, Clone, Copy, PartialEq)]
enum ReplyPart {
    #[default]
    Header,
    Columns,
    Rows,
    End,
}

impl QueryReply {
    /// Whether the last packet has arrived.
    pub fn is_complete(&self) -> bool {
        self.expected == ReplyPart::End
    }

    /// Takes the next payload. `None` if it is malformed.
    pub fn receive(&mut self, payload: &[u8]) -> Option<()> {
        let (&kind, mut body) = payload.split_first()?;
        let after_status =
            |status: u8| if status & MORE_RESULTS_EXIST == 0 { ReplyPart::End } else { ReplyPart::Header };
        match (self.expected, kind) {
            (ReplyPart::End, _) => return None,
            (_, ERROR) => {
                self.error = Some(error_message(body)?);
                self.expected = ReplyPart::End;
            }
            (ReplyPart::Header, OK) => {
                let _affected_rows = take_length(&mut body)?;
                let _last_insert_id = take_length(&mut body)?;
                self.expected = after_status(*body.first()?);
            }
            (ReplyPart::Header, _) => {
                self.results.push(Vec::new());
                self.expected = ReplyPart::Columns;
            }
            (ReplyPart::Columns, EOF) => self.expected = ReplyPart::Rows,
            (ReplyPart::Columns, _) => {}
            // A row starts with the same byte if the length of its first value takes eight bytes.
            (ReplyPart::Rows, EOF) if body.len() < 8 => self.expected = after_status(*body.get(2)?),
            (ReplyPart::Rows, _) => self.results.last_mut()?.push(row(payload)?),
        }
        Some(())
    }
}

fn row(mut payload: &[u8]) -> Option<Vec<String>> {
    let mut values = Vec::new();
    while !payload.is_empty() {
        let length = take_length(&mut payload)?;
        values.push(String::from_utf8_lossy(payload.split_off(..length)?).into());
    }
    Some(values)
}

/// Skips the error's number, and its SQL state if it has one.
fn error_message(body: &[u8]) -> Option<String> {
    let start = if body.get(2) == Some(&b'#') { 8 } else { 2 };
    Some(String::from_utf8_lossy(body.get(start..)?).into())
}

fn take_length(bytes: &mut &[u8]) -> Option<usize> {
    let width = match *bytes.split_off_first()? {
        NULL => 0,
        0xfc => 2,
        0xfd => 3,
        0xfe => 8,
        short => return Some(short.into()),
    };
    bytes.split_off(..width).map(little_endian)
}

fn take_terminated(bytes: &mut &[u8]) -> Option<String> {
    let end = bytes.iter().position(|&byte| byte == 0)?;
    Some(String::from_utf8_lossy(&bytes.split_off(..=end)?[..end]).into())
}

fn little_endian(bytes: &[u8]) -> usize {
    bytes.iter().rfold(0, |number, &byte| (number << 8) | usize::from(byte))
}
