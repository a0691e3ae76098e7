//! Reads the errors in the runs of earlier releases, which are only a message. A new run has recorded these facts.

use super::ErrorResponse;

/// Its body may begin with some of our words.
pub(crate) fn from_message(message: &str) -> Option<ErrorResponse> {
    let (_, rest) = message.split_once("answered with status ").or(message.split_once("answers with status "))?;
    let (status, body) = rest.split_at(rest.find(|c: char| !c.is_ascii_digit()).unwrap_or(rest.len()));
    Some(ErrorResponse { status: status.parse().ok()?, body: body.into() })
}

/// The message of a response with a status, without the name of its request.
pub(crate) fn without_request(message: &str) -> Option<String> {
    let (_, status) = message.split_once("answered with status ")?;
    Some(format!("status {}", status.replace(", which is not in its `ok`", "")))
}

/// The status of a poll that gave up, or PostgreSQL's SQLSTATE.
pub(crate) fn code(message: &str) -> Option<&str> {
    let (_, rest) = message.split_once("tries: the status is ").or(message.rsplit_once("(SQLSTATE "))?;
    rest.split(|c: char| !c.is_ascii_alphanumeric()).next().filter(|code| !code.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_old_message_gives_the_code_of_its_protocol() {
        for (message, expected) in [
            ("`client.put` was answered with status 5 (NOT_FOUND), which is not in its `ok`", Some("5")),
            ("`buy: pay` was answered with status 14: `no (SQLSTATE 40001)`", Some("14")),
            ("the WebSocket handshake was answered with status 403, not 101", Some("403")),
            ("127.0.0.1:80 answers with status 401", Some("401")),
            ("`until` did not hold in 3 tries: the status is 202", Some("202")),
            ("deadlock detected (SQLSTATE 40P01)", Some("40P01")),
            ("the script has ended with status 1", None),
            ("", None),
        ] {
            let status = from_message(message).map(|response| response.status.to_string());
            assert_eq!(status.as_deref().or(code(message)), expected, "{message}");
        }
    }
}
