//! Replaces the secrets in a text, under several layers of encoding.
//!
//! The text is read once. Only the `candidates` that this pass finds are searched and decoded.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use super::decode::Encoding::{self, Backslash, Base64, Entity, Hexadecimal, Percent};
use super::index::{SecretIndex, SecretMatch};
use super::{REDACTED, is_distinctive};

/// What counts as an occurrence of a secret.
pub(super) struct SecretSearch {
    encodings: &'static [Encoding],
    layers: usize,
    ellipses: &'static [&'static str],
    only_distinctive: bool,
}

impl SecretSearch {
    /// The spellings that a placeholder in a request can produce.
    pub(super) const REQUEST: SecretSearch = SecretSearch {
        encodings: &[Backslash, Percent, Entity],
        layers: 1,
        ellipses: &["..."],
        only_distinctive: false,
    };

    /// For text from other programs. Three layers find Base64 in a URL in JSON.
    pub(super) const QUOTED_TEXT: SecretSearch = SecretSearch {
        encodings: &[Backslash, Percent, Entity, Base64, Hexadecimal],
        layers: 3,
        ellipses: &["...", "…"],
        only_distinctive: false,
    };

    /// For text that also has our own words, numbers and paths.
    pub(super) const OWN_TEXT: SecretSearch = SecretSearch { only_distinctive: true, ..SecretSearch::QUOTED_TEXT };

    pub(super) fn redact(&self, index: &SecretIndex, text: &str) -> String {
        if index.len() == 0 {
            return text.to_string();
        }
        let mut found = Vec::new();
        for candidate in index.candidates(text.as_bytes()) {
            let start = candidate.start;
            for it in self.find(index, &text.as_bytes()[candidate], self.layers, &mut BTreeSet::new()) {
                found.push(SecretMatch { span: start + it.span.start..start + it.span.end, ..it });
            }
        }
        if found.is_empty() {
            return text.to_string();
        }
        found.retain(|it| text.get(it.span.clone()).is_some() && !is_in_replacement(text, it));
        found.sort_by_key(|it| (it.span.start, Reverse(it.span.end)));
        let mut out = String::with_capacity(text.len());
        let mut done = 0;
        for SecretMatch { span, replacement } in found {
            if span.start >= done {
                out.push_str(&text[done..span.start]);
                out.push_str(replacement);
            }
            done = done.max(span.end);
        }
        out + &text[done..]
    }

    /// `seen` has the decoded texts so far: most orders of decoding give the same one.
    fn find<'s>(
        &self,
        index: &'s SecretIndex,
        text: &[u8],
        layers: usize,
        seen: &mut BTreeSet<(usize, Vec<u8>)>,
    ) -> Vec<SecretMatch<'s>> {
        let mut found = index.find(text, self.ellipses);
        if self.only_distinctive {
            found.retain(|it| is_distinctive(&String::from_utf8_lossy(&text[it.span.clone()])));
        }
        if layers == 0 {
            return found;
        }
        for decoded in self.encodings.iter().filter_map(|encoding| encoding.decode(text, index)) {
            if seen.insert((layers, decoded.bytes.clone())) {
                let inner = self.find(index, &decoded.bytes, layers - 1, seen);
                let inner = inner.into_iter().map(|it| SecretMatch { span: decoded.source(&it.span), ..it });
                found.extend(inner.filter(|it| !it.span.is_empty()));
            }
        }
        found
    }
}

/// A text may be redacted twice, and the password `TOKEN` must not change `{env.TOKEN}`.
fn is_in_replacement(text: &str, found: &SecretMatch<'_>) -> bool {
    [found.replacement, REDACTED].iter().any(|replacement| {
        let offset = replacement.find(&text[found.span.clone()]);
        let start = offset.and_then(|offset| found.span.start.checked_sub(offset));
        start.is_some_and(|start| text.as_bytes()[start..].starts_with(replacement.as_bytes()))
    })
}
