//! Runs an operation as a transaction.
//!
//! A single step takes one round trip. Several steps are sent one at a time, as an application
//! would. Until the commit is sent, every error is a definite failure.

use std::sync::Arc;

use crate::native::{Operation, Progress, Protocol, error_answer};
use base::NodeId;
use bytes::BytesMut;
use fallible_iterator::FallibleIterator as _;
use history::{Answer, Completion, ErrorKind, Outcome};
use postgres_protocol::message::backend::{DataRowBody, Header, Message};
use postgres_protocol::message::frontend;
use proto::client::Effects;
use sut::Servers;

use crate::postgres::driver::PostgresSettings;
use crate::postgres::errors::ServerError;
use crate::postgres::login::Login;
use crate::postgres::requests::{BEGIN, COMMIT, Requests};

/// The limit on a message during login. Text from another protocol parses as a huge length.
const MAX_LOGIN_MESSAGE_BYTES: usize = 1 << 20;

pub(crate) struct Postgres {
    settings: Arc<PostgresSettings>,
    requests: Requests,
    /// Present while a session is being opened.
    login: Option<Login>,
    transaction: TransactionState,
    /// The message that is being parsed.
    input: BytesMut,
}

#[derive(Default)]
struct TransactionState {
    /// Whether the next `CommandComplete` belongs to `begin`, or (`awaits_step`) to a step.
    awaits_begin: bool,
    awaits_step: bool,
    /// Whether the step has returned `false`.
    is_declined: bool,
    commit_sent: bool,
    /// The error to return instead of the steps' results.
    error: Option<Answer>,
    is_rolling_back: bool,
}

impl Postgres {
    pub fn new(settings: Arc<PostgresSettings>, servers: &Servers<'_>) -> Postgres {
        let requests = Requests::new(&settings, &servers.site.prefix, servers.endpoints.len());
        Postgres { settings, requests, login: None, transaction: TransactionState::default(), input: BytesMut::new() }
    }

    fn flush(&mut self, node: NodeId, effects: &mut Effects) {
        if !self.requests.out.is_empty() {
            effects.write(node, |out| out.extend_from_slice(&self.requests.out));
            self.requests.out.clear();
        }
    }

    /// Writes the next step, or the commit.
    fn request_next(&mut self, node: NodeId, operation: &Operation) {
        let step = operation.current_step();
        match step {
            Some(step) => self.requests.execute(node, step.action as usize, Some(step)),
            None => self.requests.execute(node, COMMIT, None),
        }
        (self.transaction.awaits_step, self.transaction.commit_sent) = (step.is_some(), step.is_none());
    }

    fn on_message(&mut self, node: NodeId, message: Message, operation: &mut Operation) -> Progress {
        let state = &mut self.transaction;
        match message {
            Message::ParseComplete => self.requests.parsed(node),
            Message::DataRow(row) if state.awaits_step => state.is_declined |= read_row(&row, operation),
            Message::CommandComplete(_) if state.awaits_begin => state.awaits_begin = false,
            Message::CommandComplete(body) if state.awaits_step => {
                let has_no_rows = body.tag().is_ok_and(|tag| tag.ends_with(" 0"));
                operation.end_step(!has_no_rows && !state.is_declined);
                state.awaits_step = false;
                state.is_declined = false;
            }
            Message::CommandComplete(body) if body.tag().is_ok_and(|tag| tag == "ROLLBACK") => {
                let rolled_back = || error_answer(Completion::fail(ErrorKind::Other), "`commit` answered `ROLLBACK`");
                state.error.get_or_insert_with(rolled_back);
            }
            Message::NoticeResponse(body) if state.error.is_none() => {
                state.error = ServerError::from_fields(body.fields()).unreplicated_commit();
            }
            Message::ErrorResponse(body) => {
                let error = ServerError::from_fields(body.fields());
                let answer =
                    state.error.take().unwrap_or_else(|| error.answer(state.commit_sent && operation.writes()));
                if error.is_fatal || state.is_rolling_back {
                    return Progress::Broken(answer);
                }
                state.error = Some(answer);
                state.awaits_begin = false;
                state.awaits_step = false;
            }
            Message::ReadyForQuery(body) => return self.on_ready(node, body.status() == b'I', operation),
            _ => {}
        }
        Progress::Pending
    }

    fn on_ready(&mut self, node: NodeId, is_idle: bool, operation: &mut Operation) -> Progress {
        let state = &mut self.transaction;
        match state.error.take() {
            // The session has moved to a standby, or its server has become read-only.
            Some(answer) if answer.completion.error == ErrorKind::NoLeader => return Progress::Refused(answer),
            Some(answer) if is_idle => return Progress::Done(answer),
            Some(answer) if state.is_rolling_back => return Progress::Broken(answer),
            Some(answer) => {
                state.error = Some(answer);
                state.is_rolling_back = true;
                let _ = frontend::query("rollback", &mut self.requests.out);
            }
            None if is_idle && state.commit_sent => return Progress::Done(operation.answer()),
            None if is_idle || state.commit_sent || state.awaits_step => {
                let text = "a statement of `client.sql` is empty, or begins or ends a transaction";
                return Progress::Broken(operation.indefinite(ErrorKind::Malformed, text));
            }
            None => {
                self.request_next(node, operation);
                frontend::sync(&mut self.requests.out);
            }
        }
        Progress::Pending
    }

    /// The first message of `bytes` and its length, if it is complete.
    fn parse(&mut self, bytes: &[u8]) -> std::io::Result<Option<(usize, Message)>> {
        let Some(header) = Header::parse(bytes)? else { return Ok(None) };
        let length = header.len() as usize + 1;
        if self.login.is_some() && length > MAX_LOGIN_MESSAGE_BYTES {
            return Err(std::io::ErrorKind::InvalidData.into());
        }
        let Some(message) = bytes.get(..length) else { return Ok(None) };
        self.input.clear();
        self.input.extend_from_slice(message);
        Ok(Message::parse(&mut self.input)?.map(|message| (length, message)))
    }
}

/// Gives the numbers of a row, also those in arrays, to the current step. Returns whether the row
/// is `false`.
fn read_row(row: &DataRowBody, operation: &mut Operation) -> bool {
    let mut ranges = row.ranges();
    let mut is_false = false;
    while let Ok(Some(range)) = ranges.next() {
        let Some(cell) = range.and_then(|range| row.buffer().get(range)) else { continue };
        is_false |= cell == b"f";
        match cell {
            b"{}" => {}
            [b'{', items @ .., b'}'] | items => {
                items.split(|byte| *byte == b',').for_each(|item| operation.push_text(item))
            }
        }
    }
    is_false
}

impl Protocol for Postgres {
    fn log_in(&mut self, node: NodeId, effects: &mut Effects) {
        self.requests.forget(node);
        self.login = Some(Login::start(&self.settings, &mut self.requests.out));
        self.flush(node, effects);
    }

    fn check_role(&mut self, node: NodeId, effects: &mut Effects) {
        self.login = Some(Login::ask_role(&mut self.requests.out));
        self.flush(node, effects);
    }

    fn send(&mut self, node: NodeId, operation: &mut Operation, effects: &mut Effects) {
        self.login = None;
        self.transaction = TransactionState::default();
        self.requests.begin_batch();
        if operation.is_setup() {
            self.requests.set_up(node, operation.steps());
            self.transaction.commit_sent = true;
        } else {
            // A single statement commits by itself, but only `begin` can choose its level.
            let is_single = operation.steps().len() == 1;
            let is_explicit = !is_single || self.settings.begin.is_some();
            if is_explicit {
                self.requests.execute(node, BEGIN, None);
            }
            self.request_next(node, operation);
            if is_single && is_explicit {
                self.requests.execute(node, COMMIT, None);
            }
            (self.transaction.awaits_begin, self.transaction.commit_sent) = (is_explicit, is_single);
        }
        frontend::sync(&mut self.requests.out);
        self.flush(node, effects);
    }

    fn receive(
        &mut self,
        node: NodeId,
        bytes: &[u8],
        operation: &mut Operation,
        effects: &mut Effects,
    ) -> Option<(usize, Progress)> {
        let Ok(parsed) = self.parse(bytes) else {
            let start = bytes[..bytes.len().min(40)].escape_ascii();
            let text = format!("the server sent `{start}`, which is not PostgreSQL's protocol; check the port");
            return Some((bytes.len(), Progress::Broken(operation.indefinite(ErrorKind::Malformed, &text))));
        };
        let (length, message) = parsed?;
        let progress = match &mut self.login {
            Some(login) => login.receive(message, &self.settings, &mut self.requests.out),
            None => self.on_message(node, message, operation),
        };
        self.flush(node, effects);
        Some((length, progress))
    }

    fn is_in_doubt(&self, last_unsent: bool) -> bool {
        let state = &self.transaction;
        match &state.error {
            Some(answer) => answer.completion.outcome == Outcome::Info,
            None => state.commit_sent && !last_unsent,
        }
    }
}
