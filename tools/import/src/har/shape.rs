//! Guesses from the shape of a value or a name whether a server has generated it.

use std::sync::LazyLock;

use regex_lite::Regex;

/// Whether the value looks machine-generated.
pub(super) fn is_token(value: &str) -> bool {
    let has_digit = value.contains(|c: char| c.is_ascii_digit());
    let has_mixed_case =
        value.chars().filter(char::is_ascii_uppercase).count() >= 4 && value.contains(char::is_lowercase);
    let is_text = value.contains(char::is_whitespace) || value.contains("://") || is_email(value) || is_date(value);
    !is_text && ((value.len() >= 8 && has_digit) || (value.len() >= 16 && has_mixed_case))
}

/// Whether a word is too odd to be in two places by chance, like `48151`, `X7K2P9` or `kgDOIudGfA`.
pub(super) fn is_code(word: &str) -> bool {
    let bytes = word.as_bytes();
    let changes = |class: fn(&u8) -> bool| bytes.windows(2).filter(|pair| class(&pair[0]) != class(&pair[1])).count();
    let digits = bytes.iter().filter(|byte| byte.is_ascii_digit()).count();
    match bytes.len() {
        _ if !bytes.iter().all(u8::is_ascii_alphanumeric) => false,
        length if digits == length => length >= 5 && (length >= 8 || !word.ends_with("000")),
        ..6 => false,
        length => {
            let capitals = bytes.iter().filter(|byte| byte.is_ascii_uppercase()).count();
            let has_random_case = length >= 10 && 3 * capitals >= length && changes(u8::is_ascii_uppercase) >= 5;
            digits >= 4 || changes(u8::is_ascii_digit) >= 3 || (digits > 0 && length >= 12) || has_random_case
        }
    }
}

/// Whether a recorder has put a mark in place of the value.
pub(super) fn is_redacted(value: &str) -> bool {
    ["REDACTED", "[redacted]", "<redacted>", "FILTERED", "SCRUBBED"].iter().any(|mark| value.contains(mark))
        || (value.len() >= 3 && value.bytes().all(|byte| byte == b'*'))
}

pub(super) fn is_email(value: &str) -> bool {
    value.split_once('@').is_some_and(|(_, domain)| domain.contains('.')) && !value.starts_with('/')
}

/// A time of day may be a version or a cursor, but a day is chosen.
fn is_date(value: &str) -> bool {
    value.len() == "2000-01-01".len() && value.parse::<jiff::civil::Date>().is_ok()
}

/// Whether a segment of a path is a name in words, like `01_dashboard` or `oauth2-callback`.
pub(super) fn is_route(segment: &str) -> bool {
    static WORDS: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(r"^([a-zA-Z][a-z]*|)\d{0,2}([_.-]([a-zA-Z][a-z]*|)\d{0,2})+$").expect("a valid pattern")
    });
    WORDS.is_match(segment)
}

/// Whether a request's header of this name may have a value from a response.
pub(super) fn is_correlated_header(name: &str) -> bool {
    let lower = name.to_ascii_lowercase();
    !["accept", "content-", "cookie", "origin", "referer", "user-agent"].iter().any(|start| lower.starts_with(start))
}

pub(super) fn is_id(name: &str) -> bool {
    let name = name.trim_end_matches('s');
    let lower = name.to_ascii_lowercase();
    matches!(&*lower, "id" | "pk")
        || ["_id", "-id"].iter().any(|end| lower.ends_with(end))
        || ["Id", "ID"].iter().any(|end| name.ends_with(end))
}

/// The kind of object that a key or a segment of a path names: `product` for `productId` and `products`.
pub(super) fn kind_of(name: &str) -> Option<String> {
    const WRAPPERS: [&str; 12] =
        ["", "pk", "data", "result", "content", "row", "list", "all", "search", "create", "add", "new"];
    let lower = name.to_ascii_lowercase().replace(['_', '-'], "");
    let noun = if is_id(name) { lower.trim_end_matches('s').trim_end_matches("id") } else { &lower };
    let singular = noun.strip_suffix("ies").map_or(noun.trim_end_matches('s').into(), |stem| format!("{stem}y"));
    Some(singular).filter(|it| !WRAPPERS.contains(&&**it) && !it.contains(|c: char| c.is_ascii_digit()))
}
