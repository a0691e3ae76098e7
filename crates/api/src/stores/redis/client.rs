//! A session that sends one command at a time, and connects when it has no connection.

use redis_protocol::resp2::decode::decode_range;
use redis_protocol::resp2::types::RangeFrame;

use crate::stores::logins::StoreLogin;
use crate::stores::network::{StoreConnection, StoreEndpoint, StoreError, StoreResult, exchange};

pub(super) struct RedisClient {
    endpoint: StoreEndpoint,
    login: StoreLogin,
    connection: Option<Box<dyn StoreConnection>>,
}

impl RedisClient {
    pub fn new(endpoint: &StoreEndpoint, login: &StoreLogin) -> RedisClient {
        RedisClient { endpoint: endpoint.clone(), login: login.clone(), connection: None }
    }

    /// Returns the strings of the reply.
    pub async fn call(&mut self, command: &[&[u8]]) -> StoreResult<Vec<Vec<u8>>> {
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => self.connect().await?,
        };
        let reply = call(&mut *connection, command).await;
        if !matches!(reply, Err(StoreError::Indefinite(_))) {
            self.connection = Some(connection);
        }
        reply
    }

    async fn connect(&self) -> StoreResult<Box<dyn StoreConnection>> {
        let mut connection = self.endpoint.connect().await?;
        let command: Vec<&[u8]> = match (self.login.user.as_bytes(), self.login.password.as_bytes()) {
            (_, b"") => return Ok(connection),
            (b"default", password) => vec![b"AUTH", password],
            (user, password) => vec![b"AUTH", user, password],
        };
        match call(&mut *connection, &command).await {
            // The server's own message may quote the arguments.
            Err(StoreError::Definite(_)) => Err(StoreError::Definite("the password was refused".into())),
            reply => reply.map(|_| connection),
        }
    }
}

async fn call(connection: &mut dyn StoreConnection, command: &[&[u8]]) -> StoreResult<Vec<Vec<u8>>> {
    let mut input = exchange(connection, &encode(command)).await?;
    loop {
        // Decoding starts from the beginning each time, so it waits for a possible end.
        if input.ends_with(b"\r\n")
            && let Some((frame, _)) = decode_range(&input).map_err(|_| StoreError::malformed_reply())?
        {
            return match frame {
                RangeFrame::Array(items) => items.iter().map(|item| string(item, &input)).collect(),
                single => Ok(vec![string(&single, &input)?]),
            };
        }
        input.extend(exchange(connection, &[]).await?);
    }
}

fn encode(command: &[&[u8]]) -> Vec<u8> {
    let mut bytes = format!("*{}\r\n", command.len()).into_bytes();
    for argument in command {
        bytes.extend_from_slice(format!("${}\r\n", argument.len()).as_bytes());
        bytes.extend_from_slice(argument);
        bytes.extend_from_slice(b"\r\n");
    }
    bytes
}

fn string(frame: &RangeFrame, input: &[u8]) -> StoreResult<Vec<u8>> {
    match *frame {
        RangeFrame::SimpleString((start, end)) | RangeFrame::BulkString((start, end)) => Ok(input[start..end].to_vec()),
        RangeFrame::Error((start, end)) => {
            Err(StoreError::Definite(String::from_utf8_lossy(&input[start..end]).into()))
        }
        _ => Err(StoreError::malformed_reply()),
    }
}
