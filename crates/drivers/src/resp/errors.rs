//! Decides what an error reply says about the command that got it.

use crate::native::{Operation, Progress, error_answer};
use history::{Completion, ErrorKind};

/// The meaning of an error that answers a whole command, or aborts a transaction. `is_script`: the
/// command may have written before it failed.
pub(crate) fn classify(text: &str, is_script: bool, operation: &Operation) -> Progress {
    let fail = |error| error_answer(Completion::fail(error), text);
    let reason = text.strip_prefix("EXECABORT Transaction discarded because of: ").unwrap_or(text);
    match code(reason) {
        // The server checks these before a command, and at the latest at a script's first write.
        "READONLY" => Progress::Refused(fail(ErrorKind::NoLeader)),
        "LOADING" | "MASTERDOWN" | "CLUSTERDOWN" | "TRYAGAIN" | "BUSY" | "NOREPLICAS" | "MISCONF" => {
            Progress::Refused(fail(ErrorKind::Unavailable))
        }
        "OOM" => Progress::Done(fail(ErrorKind::Overloaded)),
        "NOAUTH" | "NOSCRIPT" | "CROSSSLOT" => Progress::Done(fail(ErrorKind::Other)),
        _ if code(text) == "EXECABORT" || !is_script && is_rejection(text) => Progress::Done(fail(ErrorKind::Other)),
        // A proxy or a compatible server may report a timeout as an error.
        _ => Progress::Done(operation.indefinite(ErrorKind::Other, text)),
    }
}

/// Whether the server rejected the command as invalid, without running it.
fn is_rejection(text: &str) -> bool {
    const REJECTIONS: [&str; 6] =
        ["NOPERM", "WRONGTYPE", "ERR unknown command", "ERR wrong number", "ERR syntax error", "ERR value is not"];
    REJECTIONS.iter().any(|start| text.starts_with(start))
}

/// The meaning of an error before any operation was sent. `table` is the section with the
/// credentials.
pub(crate) fn refused_login(text: &str, table: &str) -> Progress {
    let (error, hint) = match code(text) {
        "LOADING" | "MASTERDOWN" | "BUSY" | "MISCONF" => (ErrorKind::Unavailable, String::new()),
        _ if text.starts_with("ERR max number of clients") => (ErrorKind::Overloaded, String::new()),
        _ if text.contains("AUTH") || text.contains("PASS") || text.contains("password") => {
            (ErrorKind::Other, format!("; check `{table}.user` and `{table}.password`"))
        }
        _ => (ErrorKind::Other, String::new()),
    };
    Progress::Refused(error_answer(Completion::fail(error), &format!("{}{hint}", text.trim_end_matches('.'))))
}

/// The error code, which is the first word of the message.
pub(crate) fn code(text: &str) -> &str {
    text.split(' ').next().unwrap_or_default()
}
