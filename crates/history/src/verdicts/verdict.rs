//! The three-valued result of a check: `valid`, `unknown` or `invalid`.

use std::fmt;

use serde::{Deserialize, Serialize};

/// What a checker, an objective or a whole run found. `Unknown` is never rounded up to `Valid`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "verdict", rename_all = "lowercase")]
pub enum Verdict {
    /// The model holds.
    Valid,
    /// Undecided: out of budget, or nothing to check.
    Unknown {
        /// Why it could not be decided, and where.
        reason: String,
        /// Whether a checker has contradicted itself. Stored verdicts say so only in their reason.
        #[serde(skip)]
        is_bug: bool,
    },
    /// The model is violated.
    Invalid,
}

impl Verdict {
    /// An `unknown` verdict with its reason.
    pub fn unknown(reason: impl Into<String>) -> Verdict {
        Verdict::Unknown { reason: reason.into(), is_bug: false }
    }

    /// `valid`, `unknown` or `invalid`.
    pub fn name(&self) -> &'static str {
        match self {
            Verdict::Valid => "valid",
            Verdict::Unknown { .. } => "unknown",
            Verdict::Invalid => "invalid",
        }
    }

    /// An undecided verdict because a checker contradicts itself.
    pub fn bug(what: impl fmt::Display) -> Verdict {
        Verdict::Unknown { reason: format!("{what} (a bug in assize)"), is_bug: true }
    }

    /// Whether the verdict is `unknown` because of a bug in assize, and not for lack of resources.
    pub fn is_bug(&self) -> bool {
        matches!(self, Verdict::Unknown { is_bug: true, .. })
    }

    /// The worse of two verdicts (Jepsen's `merge-valid`). Two `unknown` keep both reasons.
    pub fn merge(self, other: Verdict) -> Verdict {
        match (self, other) {
            (Verdict::Invalid, _) | (_, Verdict::Invalid) => Verdict::Invalid,
            (Verdict::Unknown { reason, is_bug }, Verdict::Unknown { reason: other, is_bug: other_is_bug })
                if reason != other =>
            {
                Verdict::Unknown { reason: format!("{reason}; {other}"), is_bug: is_bug || other_is_bug }
            }
            (unknown @ Verdict::Unknown { .. }, _) | (_, unknown @ Verdict::Unknown { .. }) => unknown,
            (Verdict::Valid, Verdict::Valid) => Verdict::Valid,
        }
    }

    /// The exit code of a command that ends with this verdict.
    pub fn exit_code(&self) -> u8 {
        match self {
            Verdict::Valid => 0,
            Verdict::Invalid => 1,
            Verdict::Unknown { .. } => 2,
        }
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Verdict::Unknown { reason, .. } => write!(f, "unknown: {reason}"),
            _ => f.write_str(self.name()),
        }
    }
}
