//! Decides what an error or a warning of the server says about a transaction. The codes are those
//! of the appendix "PostgreSQL Error Codes".

use fallible_iterator::FallibleIterator as _;
use history::{Answer, Completion, Datum, ErrorKind};
use postgres_protocol::message::backend::ErrorFields;

/// The fields of an `ErrorResponse` or a `NoticeResponse` that matter here.
#[derive(Default)]
pub(crate) struct ServerError {
    code: String,
    message: String,
    /// The function in the server's source that raised it. Unlike the message, it is never
    /// translated.
    routine: String,
    /// Whether the server ends the session.
    pub is_fatal: bool,
}

impl ServerError {
    pub fn from_fields(mut fields: ErrorFields<'_>) -> ServerError {
        let mut error = ServerError::default();
        while let Ok(Some(field)) = fields.next() {
            let value = || String::from_utf8_lossy(field.value_bytes()).into_owned();
            match field.type_() {
                b'C' => error.code = value(),
                b'M' => error.message = value(),
                b'R' => error.routine = value(),
                b'S' | b'V' => error.is_fatal |= matches!(field.value_bytes(), b"FATAL" | b"PANIC"),
                _ => {}
            }
        }
        error
    }

    fn class(&self) -> &str {
        self.code.get(..2).unwrap_or_default()
    }

    fn text(&self) -> String {
        let is_pooled = matches!(self.code.as_str(), "26000" | "42P05");
        let hint = if is_pooled { "; behind a pooler, set `client.prepare = false`" } else { "" };
        format!("{} (SQLSTATE {}){hint}", self.message, self.code)
    }

    fn kind(&self) -> ErrorKind {
        match (self.class(), self.code.as_str()) {
            (_, "40001" | "40P01" | "23505" | "55P03") => ErrorKind::Conflict,
            (_, "25006") => ErrorKind::NoLeader,
            ("53", _) => ErrorKind::Overloaded,
            ("08" | "40" | "57" | "58", _) => ErrorKind::Unavailable,
            _ => ErrorKind::Other,
        }
    }

    /// Whether the transaction was certainly rolled back, even if its commit had been sent. A
    /// broken connection, a cancellation, a shutdown, a lack of resources or an internal error may
    /// come after the commit. 40003 is `statement_completion_unknown`.
    fn is_rollback(&self) -> bool {
        const CLASSES: [&str; 13] = ["0A", "21", "22", "23", "25", "26", "27", "2B", "3F", "40", "42", "44", "P0"];
        self.code == "55P03" || CLASSES.contains(&self.class()) && self.code != "40003" && !self.is_fatal
    }

    /// The result of an operation that got this error. `may_commit`: it writes, and the server has
    /// been told to commit.
    pub fn answer(&self, may_commit: bool) -> Answer {
        let outcome = if may_commit && !self.is_rollback() { Completion::info } else { Completion::fail };
        // Conflicts count as served requests, so an `info` outcome must not have that error kind.
        let is_open_conflict = self.kind() == ErrorKind::Conflict && may_commit && !self.is_rollback();
        self.with_code(outcome(if is_open_conflict { ErrorKind::Unavailable } else { self.kind() }), "")
    }

    /// The answer if this is the warning that a commit has stopped waiting for its synchronous
    /// standbys. The server reports success, but a failover may lose the transaction.
    pub fn unreplicated_commit(&self) -> Option<Answer> {
        let is_cancelled =
            self.routine == "SyncRepWaitForLSN" || self.message.contains("wait for synchronous replication");
        is_cancelled.then(|| self.with_code(Completion::info(ErrorKind::Unavailable), ""))
    }

    /// The answer if this error ends a login.
    pub fn refused_login(&self) -> Answer {
        // PgBouncer has the code 08P01 for all its errors.
        let is_credentials = self.class() == "28" || self.message.contains("authentication failed");
        let (kind, hint) = match self.code.as_str() {
            _ if is_credentials => (ErrorKind::Other, "; check `client.user`, `client.password` and `client.tls`"),
            "3D000" => (ErrorKind::Other, "; check `client.database`"),
            "42704" | "22023" | "55P02" => (ErrorKind::Other, "; check `client.settings`"),
            _ if self.message.contains("startup parameter") => (ErrorKind::Other, "; check `client.settings`"),
            _ => (self.kind(), ""),
        };
        self.with_code(Completion::fail(kind), hint)
    }

    fn with_code(&self, completion: Completion, hint: &str) -> Answer {
        Answer { completion, body: Datum::from_error_code(&format!("{}{hint}", self.text()), &self.code) }
    }
}
