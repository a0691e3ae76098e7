//! Small facts about names, paths and URLs, and texts for people.

use openapi::paths::singular;
use openapi::{is_id, words};
use runner::calls::CallRecord;

/// `order` for `orders`, `order_id` and `shop_order`.
pub(crate) fn noun(name: &str) -> String {
    let mut words = words(name);
    if is_id(name) {
        words.pop();
    }
    words.last().map(|word| singular(word)).unwrap_or_default()
}

pub(crate) fn bare_path(target: &str) -> &str {
    target.split(['?', '#']).next().unwrap_or_default()
}

/// The path and query of a URL.
pub(crate) fn without_origin(url: &str) -> &str {
    let rest = url.strip_prefix("http://").or(url.strip_prefix("https://"));
    rest.map_or(url, |rest| &rest[rest.find(['/', '?']).unwrap_or(rest.len())..])
}

/// Whether a segment of a path looks like an id or a token.
pub(crate) fn is_variable(segment: &str) -> bool {
    let is_version = segment.len() == 2 && segment.starts_with('v');
    let capitals = segment.matches(char::is_uppercase).count();
    (segment.contains(|it: char| it.is_ascii_digit()) && !is_version) || (capitals > 1 && capitals * 4 > segment.len())
}

/// `/orders/?/pay`.
pub(crate) fn path_shape(target: &str) -> String {
    Vec::from_iter(bare_path(target).split('/').map(|it| if is_variable(it) { "?" } else { it })).join("/")
}

/// `annb@example.com` for `ann@example.com`.
pub(crate) fn renamed(value: &str) -> String {
    let (name, domain) = value.split_at(value.find('@').unwrap_or(value.len()));
    format!("{name}b{domain}")
}

/// What a request is called, by the index of its operation.
pub(crate) fn letter(index: usize) -> &'static str {
    ["A", "B"][index]
}

/// The start of a text from the application, on one line and without secrets.
pub(crate) fn excerpt(text: &str) -> String {
    const MAX_CHARACTERS: usize = 200;
    draw::shorten(&Vec::from_iter(plan::secret::redact_response(text).split_whitespace()).join(" "), MAX_CHARACTERS)
}

/// The tables, columns and keys in the name of a call, whose keywords are in capitals.
pub(crate) fn identifiers(call: &str) -> Vec<String> {
    let words = call.split(|it: char| !it.is_alphanumeric() && it != '_');
    words.filter(|word| word.contains(char::is_lowercase)).map(String::from).collect()
}

/// Whether the name of a call has that of a table.
pub(crate) fn names_table(call: &CallRecord, table: &str) -> bool {
    let bare_name = table.rsplit('.').next().unwrap_or_default();
    call.name.split([' ', ',', '(', ')', '.']).any(|word| word == bare_name)
}
