//! Admin operations, such as membership changes and leader transfers. They are recorded beside
//! client operations, and checkers ignore them.

use std::fmt;

use base::{NodeId, NodeSet, Time};

use crate::operation::{Completion, ErrorKind, Outcome};

/// An admin action on a replicated system.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum AdminAction {
    /// Changes the membership to exactly these servers.
    Members(NodeSet),
    /// Transfers leadership to this server.
    Transfer(NodeId),
    /// The target server takes a snapshot and discards the log before it.
    Compact,
}

impl fmt::Display for AdminAction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            AdminAction::Members(nodes) => write!(f, "members {nodes}"),
            AdminAction::Transfer(node) => write!(f, "transfer {node}"),
            AdminAction::Compact => f.write_str("compact"),
        }
    }
}

impl std::str::FromStr for AdminAction {
    type Err = String;

    /// Reads `members n1 n2 n3`, `transfer n2` or `compact`.
    fn from_str(text: &str) -> Result<Self, String> {
        let (verb, rest) = text.trim().split_once(char::is_whitespace).unwrap_or((text.trim(), ""));
        match verb {
            "members" if !rest.trim().is_empty() => Ok(AdminAction::Members(rest.parse()?)),
            "transfer" => Ok(AdminAction::Transfer(rest.trim().parse()?)),
            "compact" if rest.is_empty() => Ok(AdminAction::Compact),
            _ => Err(format!("`{text}` is no action")),
        }
    }
}

/// One admin action, from invocation to completion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AdminOperation {
    /// The requested action.
    pub action: AdminAction,
    /// When it was invoked.
    pub sent: Time,
    /// When it completed; [`Time::MAX`] for `info`, which stays open for ever.
    pub done: Time,
    /// The outcome.
    pub completion: Completion,
}

impl AdminOperation {
    /// An admin operation that has been invoked and has not completed.
    pub fn invoked(action: AdminAction, sent: Time) -> Self {
        AdminOperation { action, sent, done: Time::MAX, completion: Completion::info(ErrorKind::Abandoned) }
    }

    /// Records its outcome.
    pub fn complete(&mut self, completion: Completion, now: Time) {
        self.completion = completion;
        if completion.outcome != Outcome::Info {
            self.done = now;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn actions_round_trip_through_text() {
        for text in ["members n1 n3", "transfer n2", "compact"] {
            assert_eq!(text.parse::<AdminAction>().unwrap().to_string(), text);
        }
        for error in ["members", "transfer", "grow", "compact n1", "members n99"] {
            assert!(error.parse::<AdminAction>().is_err(), "{error}");
        }
    }
}
