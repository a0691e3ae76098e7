//! What the names of fields and parameters suggest.

/// The words of `petId`, `pet_id` or `Pet-ID`, in lower case.
pub fn words(name: &str) -> Vec<String> {
    let mut spaced = String::new();
    let mut follows_lowercase = false;
    for character in name.chars() {
        if follows_lowercase && character.is_uppercase() {
            spaced.push(' ');
        }
        spaced.push(if character.is_alphanumeric() { character } else { ' ' });
        follows_lowercase = character.is_lowercase();
    }
    spaced.split_whitespace().map(str::to_lowercase).collect()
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
