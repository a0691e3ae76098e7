//! Guesses from the name of a field, a header or a cookie what its value is. `plan::secret` has the names of secrets.

/// The last words of the names of ids.
pub const ID_WORDS: [&str; 6] = ["id", "uuid", "uid", "guid", "pk", "sid"];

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

/// Whether a name is like `id`, `owner_id` or `tagIds`.
pub fn is_id(name: &str) -> bool {
    words_before_id(name).is_some()
}

/// The words that say whose id this is. `None` if the name is not that of an id.
pub fn words_before_id(name: &str) -> Option<Vec<String>> {
    let mut all = words(name);
    if all.pop().is_some_and(|last| ID_WORDS.contains(&last.trim_end_matches('s'))) {
        return Some(all);
    }
    // In `SKUId`, nothing marks the end of the first word.
    name.trim_end_matches('s').strip_suffix("Id").map(words)
}

/// Whether a name, or the text of an error, mentions a token against cross-site request forgery.
pub fn mentions_csrf(text: &str) -> bool {
    let text = text.to_ascii_lowercase();
    ["csrf", "xsrf", "antiforgery"].iter().any(|word| text.contains(word))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_is_recognised_by_its_last_word() {
        let owner = |name| words_before_id(name).map(|words| words.join(" "));
        for name in ["id", "_id", "ID", "uuid", "uid", "guid", "pk", "sid"] {
            assert_eq!(owner(name).as_deref(), Some(""), "{name}");
        }
        for name in ["order_line_id", "orderLineId", "OrderLineID", "order-line-ids", "orderLineUuid"] {
            assert_eq!(owner(name).as_deref(), Some("order line"), "{name}");
        }
        assert_eq!(owner("SKUId").as_deref(), Some("sku"));
        for name in ["", "paid", "PAID", "valid", "id_type", "identity"] {
            assert_eq!(owner(name), None, "{name}");
        }
    }

    #[test]
    fn the_csrf_tokens_of_the_usual_frameworks_are_recognised() {
        for name in ["csrftoken", "X-CSRF-Token", "XSRF-TOKEN", ".AspNetCore.Antiforgery.x1"] {
            assert!(mentions_csrf(name), "{name}");
        }
        assert!(!mentions_csrf("access_token"));
    }
}
