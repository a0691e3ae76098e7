//! The response that has made an operation or a probe fail.

use history::Answer;
use history::event::Event;
use serde::{Deserialize, Serialize};

pub(crate) mod stored;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct ErrorResponse {
    /// Of HTTP or gRPC.
    pub status: u16,
    /// Its start, in the server's own words.
    pub body: String,
}

impl ErrorResponse {
    pub fn from_answer(answer: &Answer) -> Option<ErrorResponse> {
        let (status, body) = answer.body.recorded().error_response()?;
        Some(ErrorResponse { status, body: plan::secret::redact(body) })
    }

    pub fn from_event(completion: &Event<'_>) -> Option<ErrorResponse> {
        match completion.error_response() {
            Some((status, body)) => Some(ErrorResponse { status, body: body.into() }),
            None => stored::from_message(completion.error().word()?),
        }
    }

    /// The one that `end.json` has beside this message.
    pub fn from_stored(stored: Option<&ErrorResponse>, message: &str) -> Option<ErrorResponse> {
        stored.cloned().or_else(|| stored::from_message(message))
    }
}
