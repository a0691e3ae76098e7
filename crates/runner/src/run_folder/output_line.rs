//! A line of a node's output, with its time.

use std::collections::BTreeSet;

use base::Time;
use serde::{Deserialize, Serialize};

/// A line that a program wrote, and when.
#[derive(Clone, Serialize, Deserialize)]
pub struct OutputLine {
    /// In nanoseconds of the run.
    pub at_ns: u64,
    /// The name of the node or service.
    pub node: String,
    /// The line, without colours.
    pub text: String,
    /// How much earlier it may have been written.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) uncertainty_ns: Option<u64>,
    /// Whether the text is ours, about a restart.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_restart: bool,
    /// How the service had failed before that restart, such as `exit code 1`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) failure: Option<String>,
    /// Whether it has failed so often that it is not started again.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_last_exit: bool,
}

impl OutputLine {
    /// The file of the run folder that has these lines.
    pub const FILE: &str = "said.jsonl";

    /// A line of this node.
    pub fn new(at: Time, node: String, text: &str) -> OutputLine {
        OutputLine {
            at_ns: at.0,
            node,
            text: console::strip_ansi_codes(text).into(),
            uncertainty_ns: None,
            is_restart: false,
            failure: None,
            is_last_exit: false,
        }
    }

    /// A service has ended at this time, and its restart policy applies. `how` is like `with exit code 1`.
    pub fn policy_restart(at: Time, service: String, how: Option<String>) -> OutputLine {
        let how = how.map(|how| format!(" {how}")).unwrap_or_default();
        let text = format!("has ended{how}, and its restart policy starts it again");
        OutputLine { is_restart: true, ..OutputLine::new(at, service, &text) }
    }

    /// The same for a node that was ready, and has failed. `exit` is like `exit code 1`.
    pub fn restart_after_failure(at: Time, service: String, exit: String) -> OutputLine {
        let line = OutputLine::policy_restart(at, service, Some(format!("with {exit}")));
        OutputLine { failure: Some(exit), ..line }
    }

    /// The same for a node that keeps exiting although the faults are over.
    pub(crate) fn last_exit(at: Time, node: String, exit: String) -> OutputLine {
        let line = OutputLine::new(at, node, &format!("has ended with {exit} again, and is given up"));
        OutputLine { is_restart: true, failure: Some(exit), is_last_exit: true, ..line }
    }

    /// Removes the lines of each node that has printed a private key.
    pub(crate) fn remove_logs_with_keys(lines: &mut Vec<OutputLine>) {
        let with_key = lines.iter().filter(|line| line.text.contains("PRIVATE KEY-----"));
        let hidden = BTreeSet::from_iter(with_key.map(|line| line.node.clone()));
        lines.retain(|line| line.is_restart || !hidden.contains(&line.node));
    }
}
