//! Asks PostgreSQL and Redis whether they serve. Both open their port first, and refuse commands
//! until they have recovered. Any other refusal, such as that of a login, shows a server that is up.

use std::net::SocketAddr;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use sut::Probe;

const POSTGRES_PROTOCOL_3: u32 = 3 << 16;
/// The field of an error response with the SQLSTATE `cannot_connect_now`.
const CANNOT_CONNECT_NOW: &str = "\0C57P03\0";

/// A service that runs one of these products.
#[derive(Serialize, Deserialize)]
pub(crate) struct KnownDatabase {
    pub port: u16,
    pub login: DatabaseLogin,
}

/// What a server must be told before it shows its state.
#[derive(Serialize, Deserialize)]
pub(crate) enum DatabaseLogin {
    Postgres { user: String },
    Redis { password: Option<String> },
}

impl DatabaseLogin {
    pub fn probe(&self, address: SocketAddr, limit: Duration) -> Probe<()> {
        match self {
            DatabaseLogin::Postgres { user } => {
                Probe::new(address, startup_message(user), limit, |bytes, _| read_postgres(bytes))
            }
            DatabaseLogin::Redis { password } => {
                let auth = password.as_ref().map(|it| format!("*2\r\n$4\r\nAUTH\r\n${}\r\n{it}\r\n", it.len()));
                let replies = 1 + usize::from(auth.is_some());
                let request = auth.unwrap_or_default() + "*1\r\n$4\r\nPING\r\n";
                Probe::new(address, request.into_bytes(), limit, move |bytes, _| read_redis(bytes, replies))
            }
        }
    }
}

fn startup_message(user: &str) -> Vec<u8> {
    let parameters = format!("user\0{user}\0database\0postgres\0\0");
    let length = 8 + parameters.len() as u32;
    [&length.to_be_bytes()[..], &POSTGRES_PROTOCOL_3.to_be_bytes()[..], parameters.as_bytes()].concat()
}

fn read_postgres(bytes: &[u8]) -> Option<Result<(), String>> {
    if String::from_utf8_lossy(bytes).contains(CANNOT_CONNECT_NOW) {
        return Some(Err("PostgreSQL does not accept connections yet".into()));
    }
    // An empty field ends an error response.
    let is_complete = *bytes.first()? != b'E' || bytes.get(5..)?.ends_with(b"\0\0");
    is_complete.then_some(Ok(()))
}

fn read_redis(bytes: &[u8], replies: usize) -> Option<Result<(), String>> {
    let text = String::from_utf8_lossy(bytes);
    if text.contains("-LOADING") {
        return Some(Err("Redis is still loading its data".into()));
    }
    // In protected mode there is only one reply.
    (text.matches("\r\n").count() >= replies || text.starts_with("-DENIED")).then_some(Ok(()))
}

/// Reads bytes as the reply to each probe. For fuzzing.
pub fn read_database_replies(bytes: &[u8]) -> [Option<Result<(), String>>; 2] {
    [read_postgres(bytes), read_redis(bytes, 2)]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_recovery_is_not_ready() {
        let postgres = |reply: &str| read_postgres(reply.as_bytes()).map(|result| result.is_ok());
        assert_eq!(postgres("E\0\0"), None);
        assert_eq!(postgres("E\0\0\0\x13SFATAL\0C57P03\0\0"), Some(false));
        assert_eq!(postgres("E\0\0\0\x13SFATAL\0C28000\0\0"), Some(true));
        assert_eq!(postgres("R"), Some(true));
        let redis = |reply: &str| read_redis(reply.as_bytes(), 2).map(|result| result.is_ok());
        assert_eq!(redis("+OK\r\n"), None);
        assert_eq!(redis("+OK\r\n-LOADING\r\n"), Some(false));
        assert_eq!(redis("+OK\r\n+PONG\r\n"), Some(true));
        assert_eq!(redis("-WRONGPASS\r\n-NOAUTH\r\n"), Some(true));
    }
}
