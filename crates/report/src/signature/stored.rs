//! Recovers the kinds of signatures that earlier versions have stored as text.

use super::Signature;
use crate::FindingKind;

impl Signature {
    /// The signature that was stored as this text. Its kind is only as exact as groups need it.
    pub fn from_text(text: &str) -> Signature {
        let kind = match text {
            "a node has a livelock" => FindingKind::Livelock,
            _ if text.starts_with("a node has a panic") => FindingKind::Panic,
            _ if text.starts_with("a node ended") => FindingKind::NodeExit,
            _ if text.starts_with("a node ") => FindingKind::ProcessCrash,
            _ if text.starts_with("objective missed") => FindingKind::ObjectiveMissed,
            _ if text.starts_with("the history breaks ") => FindingKind::ModelViolated,
            _ if text.starts_with('`') && text.ends_with("does not hold") => FindingKind::CheckFailed,
            _ => crate::stored::from_title(text).kind,
        };
        Signature { text: text.into(), kind, is_specific: is_specific(text) }
    }
}

/// Pairs stored signatures with the kinds that are stored beside them, or else with recovered ones.
pub fn with_kinds<'a>(texts: impl Iterator<Item = &'a str>, kinds: &[FindingKind]) -> Vec<(FindingKind, &'a str)> {
    let kind = |index: usize, text| kinds.get(index).copied().unwrap_or_else(|| Signature::from_text(text).kind);
    texts.enumerate().map(|(index, text)| (kind(index, text), text)).collect()
}

/// [`Signature::is_specific`] for a signature that is only text.
pub fn is_specific(signature: &str) -> bool {
    signature.starts_with("assertion failed: ") || signature.starts_with("a node ") && signature.contains(": ")
}
