//! Reads errors that are only a message: those in the runs of earlier releases, and those of readiness
//! probes and client programs, whose interfaces return nothing else.

use super::ErrorResponse;

/// Its body may begin with some of our words.
pub(crate) fn from_message(message: &str) -> Option<ErrorResponse> {
    let (_, rest) = message.split_once("with status ")?;
    let (status, body) = rest.split_at(rest.find(|c: char| !c.is_ascii_digit()).unwrap_or(rest.len()));
    Some(ErrorResponse { status: status.parse().ok()?, body: body.into() })
}

/// A message without the name of its request.
pub(crate) fn without_request(message: &str) -> String {
    let message = message.split_once("answered with ").map_or(message, |(_, status)| status);
    message.replace(", which is not in its `ok`", "")
}
