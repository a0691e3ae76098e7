//! What the names of fields and parameters suggest.

use base::names::words;

pub(crate) fn is_same(one: &str, other: &str) -> bool {
    words(one).concat() == words(other).concat()
}

/// Whether one of its words is among those wanted.
pub fn has_word(name: &str, wanted: &[&str]) -> bool {
    words(name).iter().any(|word| wanted.contains(&word.as_str()))
}

/// Ranks fields by how likely a server stores any text in them unchanged. The lowest is best.
pub fn free_text_rank(name: &str) -> usize {
    const USUAL: [&str; 9] =
        ["name", "title", "username", "text", "content", "message", "body", "description", "label"];
    let exact = USUAL.iter().position(|usual| is_same(name, usual));
    exact.unwrap_or_else(|| USUAL.len() + usize::from(!has_word(name, &USUAL)))
}
