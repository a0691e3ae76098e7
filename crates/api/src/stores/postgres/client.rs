//! A session that sends simple queries, and connects when it has no connection.

use bytes::BytesMut;
use fallible_iterator::FallibleIterator as _;
use postgres_protocol::authentication::md5_hash;
use postgres_protocol::authentication::sasl::{ChannelBinding, SCRAM_SHA_256, ScramSha256};
use postgres_protocol::message::backend::{DataRowBody, ErrorResponseBody, Message};
use postgres_protocol::message::frontend;

use crate::stores::logins::StoreLogin;
use crate::stores::network::{StoreConnection, StoreEndpoint, StoreError, StoreResult, exchange};
use crate::stores::sql::{TextRows, exactly, only_row};

/// Overrides what the application may have set for its user or database. A pooler would hand the session
/// on to the application, so nothing is set unless the server's process is the one of the login.
const SESSION_SETTINGS: &str = "
    SELECT set_config(name, value, false) FROM (VALUES
        ('lock_timeout', '5s'), ('statement_timeout', '50s'), ('idle_session_timeout', '0'),
        ('default_transaction_isolation', 'read committed'), ('default_transaction_read_only', 'off'),
        ('standard_conforming_strings', 'on'), ('extra_float_digits', '3'), ('IntervalStyle', 'postgres'),
        ('client_min_messages', 'error'), ('row_security', 'off'), ('jit', 'off')
    ) settings (name, value) WHERE current_setting(name, true) IS NOT NULL AND pg_backend_pid() = {process_id}";

pub(super) struct PostgresClient {
    pub endpoint: StoreEndpoint,
    pub login: StoreLogin,
    /// Of the server's process, as announced at the last login.
    pub process_id: i32,
    stream: Option<MessageStream>,
}

impl PostgresClient {
    pub fn new(endpoint: &StoreEndpoint, login: &StoreLogin, database: &str) -> PostgresClient {
        let login = StoreLogin { database: database.into(), ..login.clone() };
        PostgresClient { endpoint: endpoint.clone(), login, process_id: 0, stream: None }
    }

    /// Runs the statements as one transaction. Returns a result for each that has columns.
    pub async fn query(&mut self, sql: &str) -> StoreResult<Vec<TextRows>> {
        let mut stream = match self.stream.take() {
            Some(stream) => stream,
            None => self.connect().await?,
        };
        let results = stream.query(sql).await;
        if !matches!(results, Err(StoreError::Indefinite(_))) {
            self.stream = Some(stream);
        }
        results
    }

    pub async fn query_row<const N: usize>(&mut self, sql: &str) -> StoreResult<[String; N]> {
        let [rows] = exactly(self.query(sql).await?)?;
        only_row(rows)
    }

    async fn connect(&mut self) -> StoreResult<MessageStream> {
        let connection = self.endpoint.connect().await?;
        let mut stream = MessageStream { connection, input: BytesMut::new(), output: BytesMut::new() };
        let parameters = [
            ("user", self.login.user.as_str()),
            ("database", self.login.database.as_str()),
            ("application_name", "assize"),
            ("client_encoding", "UTF8"),
        ];
        frontend::startup_message(parameters, &mut stream.output)?;
        self.authenticate(&mut stream).await?;
        stream.query(&SESSION_SETTINGS.replace("{process_id}", &self.process_id.to_string())).await?;
        Ok(stream)
    }

    async fn authenticate(&mut self, stream: &mut MessageStream) -> StoreResult<()> {
        let password = self.login.password.as_bytes();
        // The nonce is random, but its length is not, so a virtual run keeps its digest.
        let mut scram = ScramSha256::new(password, ChannelBinding::unsupported());
        loop {
            let message = stream.next().await?;
            let out = &mut stream.output;
            match message {
                Message::AuthenticationCleartextPassword => frontend::password_message(password, out)?,
                Message::AuthenticationMd5Password(body) => {
                    let hash = md5_hash(self.login.user.as_bytes(), password, body.salt());
                    frontend::password_message(hash.as_bytes(), out)?;
                }
                Message::AuthenticationSasl(_) => frontend::sasl_initial_response(SCRAM_SHA_256, scram.message(), out)?,
                Message::AuthenticationSaslContinue(body) => {
                    scram.update(body.data())?;
                    frontend::sasl_response(scram.message(), out)?;
                }
                Message::AuthenticationSaslFinal(body) => scram.finish(body.data())?,
                Message::BackendKeyData(body) => self.process_id = body.process_id(),
                Message::AuthenticationOk | Message::ParameterStatus(_) | Message::NoticeResponse(_) => {}
                Message::ReadyForQuery(_) => return Ok(()),
                Message::ErrorResponse(body) => return Err(server_error(&body)),
                _ => return Err(StoreError::Definite("the server wants another login than by password".into())),
            }
        }
    }
}

struct MessageStream {
    connection: Box<dyn StoreConnection>,
    input: BytesMut,
    /// Sent before the next wait for input.
    output: BytesMut,
}

impl MessageStream {
    async fn query(&mut self, sql: &str) -> StoreResult<Vec<TextRows>> {
        frontend::query(sql, &mut self.output)?;
        let mut results = Vec::new();
        let mut error = None;
        loop {
            match self.next().await? {
                Message::RowDescription(_) => results.push(TextRows::new()),
                Message::DataRow(row) => {
                    results.last_mut().ok_or_else(StoreError::malformed_reply)?.push(values(&row)?)
                }
                Message::ErrorResponse(body) => error = Some(server_error(&body)),
                Message::ReadyForQuery(_) => return error.map_or(Ok(results), Err),
                _ => {}
            }
        }
    }

    async fn next(&mut self) -> StoreResult<Message> {
        loop {
            if let Some(message) = Message::parse(&mut self.input)? {
                return Ok(message);
            }
            let received = exchange(&mut *self.connection, &self.output.split()).await?;
            self.input.extend_from_slice(&received);
        }
    }
}

fn values(row: &DataRowBody) -> std::io::Result<Vec<String>> {
    row.ranges().map(|range| Ok(String::from_utf8_lossy(&row.buffer()[range.unwrap_or_default()]).into())).collect()
}

fn server_error(body: &ErrorResponseBody) -> StoreError {
    match body.fields().find(|field| Ok(field.type_() == b'M')) {
        Ok(Some(message)) => StoreError::Definite(String::from_utf8_lossy(message.value_bytes()).into()),
        _ => StoreError::malformed_reply(),
    }
}
