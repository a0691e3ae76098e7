//! Recognises TLS, which hides the calls of a connection, and says how to switch it off.

use serde::{Deserialize, Serialize};

use crate::framing::{BodySize, FrameReader, StreamData};
use crate::protocol::{Decoded, EventSink, ProtocolDecoder, Undecodable};

/// The first byte of a record of the handshake.
pub(crate) const HANDSHAKE: u8 = 0x16;
/// The first byte of a later record.
pub(crate) const APPLICATION_DATA: u8 = 0x17;

/// What TLS carries, as far as the start of its connection shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum TlsContent {
    /// PostgreSQL has accepted an `SSLRequest`.
    Postgres,
    /// A client of MySQL or MariaDB has asked for TLS.
    Mysql,
    /// The connection began with TLS, or its start was not seen.
    Unknown,
}

impl TlsContent {
    /// Says what is hidden, and how to see it.
    pub fn hint(self) -> &'static str {
        match self {
            Self::Postgres => "TLS hides the statements; to see them, connect with `sslmode=disable`",
            Self::Mysql => "TLS hides the statements; to see them, connect with `ssl-mode=DISABLED`",
            Self::Unknown => {
                "TLS hides the requests or statements; to see them, connect without it, as with `http://`, \
                 `redis://` or `sslmode=disable`"
            }
        }
    }
}

/// Reads the type and the version of one record (RFC 8446, 5.1), and leaves the rest to the turns.
#[derive(Debug, Default)]
pub(crate) struct TlsDetector {
    record: FrameReader<3>,
}

impl ProtocolDecoder for TlsDetector {
    fn read_client(&mut self, data: &mut StreamData<'_>, events: &mut EventSink<'_>) -> Decoded {
        let Some(record) = self.record.read(data, |_| Ok(BodySize { length: 0, keep: 0 }))? else { return Ok(()) };
        if matches!(record.header, [_, 3, 0..=3]) {
            events.begin_tls(TlsContent::Unknown);
        }
        Err(Undecodable)
    }

    fn read_server(&mut self, _: &mut StreamData<'_>, _: &mut EventSink<'_>) -> Decoded {
        Err(Undecodable)
    }
}
