//! Guesses from the name of a field, a header or a segment of a path what its value is.

use base::names::{words, words_before_id};

use crate::openapi::paths::singular;

const ACCOUNT_WORDS: [&str; 10] =
    ["account", "handle", "identifier", "log", "login", "name", "nick", "nickname", "user", "username"];
/// Many accounts may have the same `first_name`.
const KINDS_OF_NAMES: [&str; 6] = ["family", "first", "full", "given", "last", "middle"];
const PERSON_NOUNS: [&str; 6] = ["assignee", "author", "customer", "member", "owner", "user"];
/// The application defines the values of these fields, and a user only chooses one.
const CHOICE_WORDS: [&str; 12] =
    ["action", "category", "country", "kind", "level", "mode", "plan", "role", "scope", "state", "status", "type"];

/// Whether a field may have the name of an account, like `username` or `user[login]`.
pub fn names_account(field: &str) -> bool {
    match &words(field)[..] {
        [.., kind, _] if KINDS_OF_NAMES.contains(&&**kind) || CHOICE_WORDS.contains(&&**kind) => false,
        [.., last] => ACCOUNT_WORDS.contains(&&**last),
        [] => false,
    }
}

/// Whether a [`noun`] stands for somebody who has an account, like `author`.
pub fn names_person(noun: &str) -> bool {
    PERSON_NOUNS.contains(&noun)
}

/// Whether a [`noun`] stands for one of a few fixed values, like `role`.
pub fn names_choice(noun: &str) -> bool {
    CHOICE_WORDS.contains(&noun)
}

pub(super) fn names_password(field: &str) -> bool {
    let is_password =
        |word: &str| ["pass", "pw", "pwd", "passphrase", "passcode"].contains(&word) || word.contains("passw");
    words(field).iter().any(|word| is_password(word.trim_end_matches(char::is_numeric)))
}

/// Whether a header of a request may have a token, an id or a typed value. The others describe the client or the body.
pub fn may_have_values(header: &str) -> bool {
    let header = header.to_ascii_lowercase();
    !["accept", "content-", "host", "origin", "sec-", "user-agent"].iter().any(|start| header.starts_with(start))
}

/// `order` for `orders`, `order_id` and `shop_order`.
pub fn noun(name: &str) -> String {
    words_without_id(name).last().map(|word| singular(word)).unwrap_or_default()
}

/// Like [`noun`], but with all words: `orderline` for `orderLineId`. `None` if the name fits objects of any kind.
pub(crate) fn kind_of(name: &str) -> Option<String> {
    const WRAPPERS: [&str; 11] =
        ["", "data", "result", "content", "row", "list", "all", "search", "create", "add", "new"];
    let noun = words_without_id(name).concat();
    let singular = noun.strip_suffix("ies").map_or(noun.trim_end_matches('s').into(), |stem| format!("{stem}y"));
    Some(singular).filter(|it| !WRAPPERS.contains(&&**it) && !it.contains(|c: char| c.is_ascii_digit()))
}

fn words_without_id(name: &str) -> Vec<String> {
    words_before_id(name).unwrap_or_else(|| words(name))
}
