//! The start of a session: the start-up message, authentication, and a check of whether the server
//! accepts writes.

use std::io;

use crate::native::{Progress, Role, error_answer};
use bytes::BytesMut;
use fallible_iterator::FallibleIterator as _;
use history::{Completion, ErrorKind};
use postgres_protocol::authentication::md5_hash;
use postgres_protocol::authentication::sasl::{ChannelBinding, SCRAM_SHA_256, ScramSha256};
use postgres_protocol::message::backend::Message;
use postgres_protocol::message::frontend;

use crate::postgres::driver::PostgresSettings;
use crate::postgres::errors::ServerError;

/// The state of a login.
#[derive(Default)]
pub(crate) struct Login {
    /// Present until the server has proved that it knows the password.
    scram: Option<ScramSha256>,
    role: Option<Role>,
    has_asked_role: bool,
}

impl Login {
    /// Writes the start-up message for a new connection.
    pub fn start(settings: &PostgresSettings, out: &mut BytesMut) -> Login {
        let database = settings.database.as_deref().unwrap_or(settings.user());
        let standard = [("user", settings.user()), ("database", database), ("application_name", "assize")];
        let session = settings.session.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        // A NUL in a setting leaves a message that the server rejects.
        let _ = frontend::startup_message(standard.into_iter().chain(session), out);
        Login::default()
    }

    /// Asks for the role as libpq does for `target_session_attrs=read-write`.
    pub fn ask_role(out: &mut BytesMut) -> Login {
        let _ = frontend::query("show transaction_read_only", out);
        Login { has_asked_role: true, ..Login::default() }
    }

    pub fn receive(&mut self, message: Message, settings: &PostgresSettings, out: &mut BytesMut) -> Progress {
        match message {
            Message::ErrorResponse(error) => {
                Progress::Refused(ServerError::from_fields(error.fields()).refused_login())
            }
            Message::DataRow(row) => {
                self.role = Some(if row.buffer().ends_with(b"on") { Role::Replica } else { Role::Primary });
                Progress::Pending
            }
            Message::ReadyForQuery(_) if self.has_asked_role => Progress::Ready(self.role.unwrap_or(Role::Primary)),
            Message::ReadyForQuery(_) if self.scram.is_none() => {
                *self = Login::ask_role(out);
                Progress::Pending
            }
            message => match self.authenticate(message, settings, out) {
                Ok(()) => Progress::Pending,
                Err(error) => Progress::Refused(error_answer(Completion::fail(ErrorKind::Other), &error.to_string())),
            },
        }
    }

    fn authenticate(&mut self, message: Message, settings: &PostgresSettings, out: &mut BytesMut) -> io::Result<()> {
        let missing = || io::Error::other("the server wants a password; set `client.password`");
        let password = || settings.connection.password.as_deref().map(str::as_bytes).ok_or_else(missing);
        match (message, &mut self.scram) {
            (Message::AuthenticationSaslContinue(body), Some(scram)) => {
                scram.update(body.data())?;
                frontend::sasl_response(scram.message(), out)
            }
            (Message::AuthenticationSaslFinal(body), Some(scram)) => {
                scram.finish(body.data())?;
                self.scram = None;
                Ok(())
            }
            (Message::NoticeResponse(_), _) => Ok(()),
            (_, Some(_)) => Err(io::Error::other("the server did not prove that it knows the password")),
            (Message::AuthenticationCleartextPassword, _) => frontend::password_message(password()?, out),
            (Message::AuthenticationMd5Password(body), _) => frontend::password_message(
                md5_hash(settings.user().as_bytes(), password()?, body.salt()).as_bytes(),
                out,
            ),
            (Message::AuthenticationSasl(body), _) if body.mechanisms().any(|name| Ok(name == SCRAM_SHA_256))? => {
                // The nonce is random, but its length is not, so a virtual run keeps its digest.
                let scram = self.scram.insert(ScramSha256::new(password()?, ChannelBinding::unsupported()));
                frontend::sasl_initial_response(SCRAM_SHA_256, scram.message(), out)
            }
            (
                Message::AuthenticationSasl(_)
                | Message::AuthenticationGss
                | Message::AuthenticationSspi
                | Message::AuthenticationKerberosV5
                | Message::AuthenticationScmCredential,
                _,
            ) => Err(io::Error::other("the server wants another method than `scram-sha-256`, `md5` or `password`")),
            _ => Ok(()),
        }
    }
}
