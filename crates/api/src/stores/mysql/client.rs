//! A session that sends text queries, and connects when it has no connection.

use ring::digest::{SHA1_FOR_LEGACY_USE_ONLY, SHA256, digest};

use super::packets::{LoginChallenge, LoginPacket, PacketCodec, QueryReply};
use super::public_key::PublicKey;
use crate::stores::logins::StoreLogin;
use crate::stores::network::{StoreConnection, StoreEndpoint, StoreError, StoreResult, exchange};
use crate::stores::sql::TextRows;

/// `LONG_PASSWORD`, `PROTOCOL_41`, `TRANSACTIONS`, `SECURE_CONNECTION`, `MULTI_STATEMENTS`,
/// `MULTI_RESULTS` and `PLUGIN_AUTH`.
const CAPABILITIES: u32 = 0x1 | 0x200 | 0x2000 | 0x8000 | 0x1_0000 | 0x2_0000 | 0x8_0000;
const MAX_PACKET_BYTES: u32 = 1 << 30;
const UTF8MB4: u8 = 45;
const COM_QUERY: u8 = 3;
const REQUEST_PUBLIC_KEY: u8 = 2;

/// Well below the default `max_allowed_packet` of any version.
const BATCH_BYTES: usize = 100_000;

/// The SQL mode accepts every value that a table may hold. MariaDB skips the last setting.
pub(super) const SESSION_SETTINGS: &str = "
    SET NAMES utf8mb4;
    SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED;
    SET @assize_undo = 1, sql_mode = 'NO_AUTO_VALUE_ON_ZERO,ALLOW_INVALID_DATES', time_zone = '+00:00',
        foreign_key_checks = 0, autocommit = 1, sql_safe_updates = 0, innodb_lock_wait_timeout = 5,
        lock_wait_timeout = 5 /*!80003 , information_schema_stats_expiry = 0 */";

/// The bits that a greeting has. A proxy greets with an id of its own, and may answer the plain function itself.
const CONNECTION_ID: &str = "SELECT 0xffffffff & CONNECTION_ID()";

pub(super) struct MysqlClient {
    pub endpoint: StoreEndpoint,
    login: StoreLogin,
    /// Whether the last login has led to a proxy, which may hand its session on to the application.
    /// Such a session gets no settings.
    pub is_pooled: bool,
    stream: Option<PacketStream>,
}

impl MysqlClient {
    pub fn new(endpoint: &StoreEndpoint, login: &StoreLogin) -> MysqlClient {
        MysqlClient { endpoint: endpoint.clone(), login: login.clone(), is_pooled: false, stream: None }
    }

    /// Returns a result for each statement that has columns. An error rolls an open transaction back.
    pub async fn query(&mut self, sql: &str) -> StoreResult<Vec<TextRows>> {
        let mut stream = match self.stream.take() {
            Some(stream) => stream,
            None => self.connect().await?,
        };
        let results = stream.query(sql).await;
        match results {
            Ok(_) => {}
            Err(StoreError::Definite(_)) if self.is_pooled => {}
            Err(StoreError::Definite(_)) => drop(stream.query(&format!("ROLLBACK;{SESSION_SETTINGS}")).await?),
            Err(StoreError::Indefinite(_)) => return results,
        }
        self.stream = Some(stream);
        results
    }

    /// Like `query`, in as few requests as the length of the statements allows.
    pub async fn query_all(&mut self, statements: &[String]) -> StoreResult<Vec<TextRows>> {
        let mut results = Vec::new();
        let mut sql = String::new();
        for (index, statement) in statements.iter().enumerate() {
            sql.push_str(statement);
            if sql.len() >= BATCH_BYTES || index + 1 == statements.len() {
                results.extend(self.query(&std::mem::take(&mut sql)).await?);
            } else {
                sql.push(';');
            }
        }
        Ok(results)
    }

    async fn connect(&mut self) -> StoreResult<PacketStream> {
        let connection = self.endpoint.connect().await?;
        let mut stream = PacketStream { connection, codec: PacketCodec::default() };
        let mut announced_id = 0;
        let mut salt = Vec::new();
        loop {
            match LoginPacket::parse(&stream.next().await?).ok_or_else(StoreError::malformed_reply)? {
                LoginPacket::Greeting { connection_id, challenge } => {
                    announced_id = connection_id;
                    stream.send(&self.handshake_response(&challenge)?).await?;
                    salt = challenge.salt;
                }
                LoginPacket::SwitchPlugin(challenge) => {
                    stream.send(&self.scramble(&challenge)?).await?;
                    salt = challenge.salt;
                }
                LoginPacket::CacheResult { is_hit: true } => {}
                LoginPacket::CacheResult { is_hit: false } => stream.send(&[REQUEST_PUBLIC_KEY]).await?,
                LoginPacket::PublicKey(pem) => stream.send(&self.encrypted_password(&pem, &salt)?).await?,
                LoginPacket::Refused(message) => return Err(StoreError::Definite(message)),
                LoginPacket::Accepted => break,
            }
        }
        let id = stream.query(CONNECTION_ID).await?.concat().concat();
        self.is_pooled = id != [announced_id.to_string()];
        if !self.is_pooled {
            stream.query(SESSION_SETTINGS).await?;
        }
        Ok(stream)
    }

    fn handshake_response(&self, challenge: &LoginChallenge) -> StoreResult<Vec<u8>> {
        let scramble = self.scramble(challenge)?;
        let fields: &[&[u8]] = &[
            &CAPABILITIES.to_le_bytes(),
            &MAX_PACKET_BYTES.to_le_bytes(),
            &[UTF8MB4],
            &[0; 23],
            self.login.user.as_bytes(),
            &[0, scramble.len() as u8],
            &scramble,
            challenge.plugin.as_bytes(),
            &[0],
        ];
        Ok(fields.concat())
    }

    /// For a user whom `caching_sha2_password` has not seen since the server's start.
    fn encrypted_password(&self, pem: &str, salt: &[u8]) -> StoreResult<Vec<u8>> {
        let password = self.login.password.bytes().chain([0]);
        let salted = Vec::from_iter(password.zip(salt.iter().cycle()).map(|(left, right)| left ^ right));
        let key = PublicKey::from_pem(pem).ok_or_else(StoreError::malformed_reply)?;
        key.encrypt(&salted).ok_or_else(|| StoreError::Definite("the password is too long for the server's key".into()))
    }

    /// `hash(password) XOR hash(salt and hash(hash(password)))`.
    fn scramble(&self, challenge: &LoginChallenge) -> StoreResult<Vec<u8>> {
        if self.login.password.is_empty() {
            return Ok(Vec::new());
        }
        let (algorithm, prefix, suffix): (_, &[u8], &[u8]) = match challenge.plugin.as_str() {
            "mysql_native_password" => (&SHA1_FOR_LEGACY_USE_ONLY, &challenge.salt, &[]),
            "caching_sha2_password" => (&SHA256, &[], &challenge.salt),
            other => return Err(StoreError::Definite(format!("the login method `{other}` is not supported"))),
        };
        let once = digest(algorithm, self.login.password.as_bytes());
        let twice = digest(algorithm, once.as_ref());
        let salted = digest(algorithm, &[prefix, twice.as_ref(), suffix].concat());
        Ok(once.as_ref().iter().zip(salted.as_ref()).map(|(left, right)| left ^ right).collect())
    }
}

struct PacketStream {
    connection: Box<dyn StoreConnection>,
    codec: PacketCodec,
}

impl PacketStream {
    async fn query(&mut self, sql: &str) -> StoreResult<Vec<TextRows>> {
        self.codec.sequence = 0;
        self.send(&[&[COM_QUERY], sql.as_bytes()].concat()).await?;
        let mut reply = QueryReply::default();
        while !reply.is_complete() {
            reply.receive(&self.next().await?).ok_or_else(StoreError::malformed_reply)?;
        }
        reply.error.map_or(Ok(reply.results), |message| Err(StoreError::Definite(message)))
    }

    async fn send(&mut self, payload: &[u8]) -> StoreResult<()> {
        let received = exchange(&mut *self.connection, &self.codec.frame(payload)).await?;
        self.codec.receive(&received);
        Ok(())
    }

    async fn next(&mut self) -> StoreResult<Vec<u8>> {
        loop {
            if let Some(payload) = self.codec.next_payload() {
                return Ok(payload);
            }
            self.codec.receive(&exchange(&mut *self.connection, &[]).await?);
        }
    }
}
