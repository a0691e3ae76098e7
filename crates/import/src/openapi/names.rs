//! What the names of fields and parameters suggest.

/// The words of `petId`, `pet_id` or `Pet-ID`, in lower case.
pub fn words(name: &str) -> Vec<String> {
    let mut words = Vec::new();
    let mut start = None;
    let mut follows_lowercase = false;
    for (at, character) in name.char_indices() {
        let is_in_word = character.is_alphanumeric();
        if !is_in_word || (follows_lowercase && character.is_uppercase()) {
            words.extend(start.take().map(|start| name[start..at].to_lowercase()));
        }
        if is_in_word {
            start.get_or_insert(at);
        }
        follows_lowercase = character.is_lowercase();
    }
    words.extend(start.map(|start| name[start..].to_lowercase()));
    words
}

pub(crate) fn is_same(one: &str, other: &str) -> bool {
    words(one).concat() == words(other).concat()
}

/// Whether one of its words is among those wanted.
pub fn has_word(name: &str, wanted: &[&str]) -> bool {
    words(name).iter().any(|word| wanted.contains(&word.as_str()))
}

pub(crate) const ID_NAMES: [&str; 5] = ["id", "uuid", "uid", "guid", "pk"];

/// Whether it is like `id`, `owner_id` or `tagIds`.
pub fn is_id(name: &str) -> bool {
    words(name).last().is_some_and(|word| ID_NAMES.contains(&word.trim_end_matches('s')))
}

/// Ranks fields by how likely a server stores any text in them unchanged. The lowest is best.
pub fn free_text_rank(name: &str) -> usize {
    const USUAL: [&str; 9] =
        ["name", "title", "username", "text", "content", "message", "body", "description", "label"];
    let exact = USUAL.iter().position(|usual| is_same(name, usual));
    exact.unwrap_or_else(|| USUAL.len() + usize::from(!has_word(name, &USUAL)))
}
