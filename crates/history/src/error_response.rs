//! Errors that come from a response with a status. Their message is for people, so the status and the
//! start of the response's body are recorded beside it. Other errors may have the code of their protocol.

use crate::datum::Datum;
use crate::event::Event;

const MESSAGE: &str = "error-message";
/// Keys of an answer's body, and fields of its completion event.
pub(crate) const STATUS: &str = "error-status";
pub(crate) const RESPONSE: &str = "error-response";
/// An `ok` answer that has failed a check may have this key too.
pub const ERROR_CODE: &str = "error-code";

impl Datum {
    /// The body of an answer that is not `ok` because of a response. `status` is that of HTTP or
    /// gRPC, and `response` has only the server's own words.
    pub fn from_error_response(message: &str, status: u16, response: &str) -> Datum {
        Datum::map([(MESSAGE, message.into()), (STATUS, u32::from(status).into()), (RESPONSE, response.into())])
    }

    /// The body of an answer that is not `ok`, with a code such as PostgreSQL's SQLSTATE.
    pub fn from_error_code(message: &str, code: &str) -> Datum {
        Datum::map([(MESSAGE, message.into()), (ERROR_CODE, code.into())])
    }

    /// The code of a body that [`Datum::from_error_code`] has made.
    pub fn error_code(&self) -> Option<&str> {
        self.get(ERROR_CODE)?.text()
    }

    /// The message in the body of an answer that is not `ok`.
    pub fn error_message(&self) -> Option<&str> {
        self.get(MESSAGE).unwrap_or(self).text()
    }

    /// The status and the response of a body that [`Datum::from_error_response`] has made.
    pub fn error_response(&self) -> Option<(u16, &str)> {
        let status = self.get(STATUS)?.integer()?;
        Some((status.try_into().ok()?, self.get(RESPONSE)?.text()?))
    }
}

impl<'a> Event<'a> {
    /// The code of its error or of its failed check, if the client has recorded one.
    pub fn error_code(&self) -> Option<&'a str> {
        self.extra().get(ERROR_CODE).or_else(|| self.value().get(ERROR_CODE))?.word()
    }

    /// The status and the response that have caused its error, if the client has recorded them.
    pub fn error_response(&self) -> Option<(u16, &'a str)> {
        let status = self.extra().get(STATUS)?.integer()?;
        Some((status.try_into().ok()?, self.extra().get(RESPONSE)?.word()?))
    }
}
