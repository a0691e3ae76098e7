//! The small parts of sentences.

use std::sync::LazyLock;

use history::event::Value;
use regex::Regex;

const MAX_NAME_CHARACTERS: usize = 80;
/// Of a longer list, only the last items are shown.
const MAX_ITEMS: usize = 8;

/// With a capital and a full stop.
pub(super) fn sentence(text: &str) -> String {
    format!("{}.", report::capitalize(text.trim_end_matches(['.', '!'])))
}

/// A user's name, in backticks.
pub(super) fn quoted(name: &str) -> String {
    format!("`{}`", shortened(name, MAX_NAME_CHARACTERS).replace('`', "'"))
}

/// Redacts first, because the redactor would not know a secret that is cut.
pub(super) fn shortened(text: &str, max_characters: usize) -> String {
    let text = plan::secret::redact(text).replace('\n', " ");
    match text.char_indices().nth(max_characters) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text,
    }
}

/// `a, b and c`. Equal neighbours are counted.
pub(super) fn listed(items: impl IntoIterator<Item = String>) -> String {
    let counted = |equal: &[String]| match equal.len() {
        1 => equal[0].clone(),
        count => format!("{} ({})", equal[0], times(count)),
    };
    let mut items = Vec::from_iter(Vec::from_iter(items).chunk_by(|a, b| a == b).map(counted));
    let last = items.pop().unwrap_or_default();
    if items.is_empty() { last } else { format!("{} and {last}", items.join(", ")) }
}

pub(super) fn times(count: usize) -> String {
    match count {
        1 => "once".into(),
        2 => "twice".into(),
        3 => "three times".into(),
        4 => "four times".into(),
        _ => format!("as many as {count} times"),
    }
}

pub(super) fn show_value(value: Value<'_>) -> String {
    if value.is_nil() {
        return "nothing".into();
    }
    if value.is_map() {
        let fields = Vec::from_iter(value.pairs().map(|(name, it)| format!("{name}: {}", show_value(it))));
        return format!("{{{}}}", fields.join(", "));
    }
    if !value.is_sequence() {
        return value.to_string();
    }
    let hidden = value.items().count().saturating_sub(MAX_ITEMS);
    let items = Vec::from_iter(value.items().skip(hidden).map(show_value)).join(", ");
    if hidden == 0 { format!("[{items}]") } else { format!("[…, {items}]") }
}

/// Turns a checker's `p12` into `client 12`.
pub(super) fn with_clients(text: &str) -> String {
    static PROCESS: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(r"(^|[ (])(?:p|process )(\d+)\b").expect("the pattern is valid"));
    PROCESS.replace_all(text, "${1}client ${2}").into_owned()
}

/// Turns `[1 2 3 4 5 6]` into `[… 5 6]`.
pub(super) fn with_short_lists(text: &str) -> String {
    static LONG_LIST: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(r"\[(?:[^\[\] ]+ ){3,}(\d+ \d+)\]").expect("the pattern is valid"));
    LONG_LIST.replace_all(text, "[… ${1}]").into_owned()
}
