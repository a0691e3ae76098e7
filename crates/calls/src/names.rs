//! Takes the values out of paths and keys, and bounds names and values.

pub(crate) const MAX_NAME_BYTES: usize = 160;
pub(crate) const MAX_VALUES: usize = 8;
const MAX_VALUE_BYTES: usize = 64;
/// From this length on, a text with many capitals is taken for a random token.
const MIN_TOKEN_BYTES: usize = 16;
const SEPARATORS: &[u8] = b"/:.,;|{}";

/// Keeps a value if it is short text, and among the first. Values are never cut, so a redactor finds them.
pub(crate) fn push_value(values: &mut Vec<String>, value: &[u8]) {
    if values.len() < MAX_VALUES
        && (1..=MAX_VALUE_BYTES).contains(&value.len())
        && let Ok(text) = str::from_utf8(value)
        && !text.contains(char::is_control)
    {
        values.push(text.to_string());
    }
}

/// Printable text of at most `limit` bytes. A longer one is cut between two words, and ends in `...`.
pub(crate) fn bounded(text: &[u8], limit: usize) -> String {
    let mut text = String::from_utf8_lossy(text).into_owned();
    if text.contains(char::is_control) {
        text = text.replace(char::is_control, "?");
    }
    if text.len() > limit {
        let last_separator = text.as_bytes()[..limit - 3].iter().rposition(|byte| b" /:(".contains(byte));
        text.truncate(last_separator.map_or(0, |index| index + 1));
        text.push_str("...");
        text.shrink_to_fit();
    }
    text
}

/// A verb and a path or key, in which all that looks like an id is `?` and goes to `values`.
pub(crate) fn name_with_path(verb: &str, path: &[u8], values: &mut Vec<String>) -> String {
    let mut name = [verb.as_bytes(), b" "].concat();
    let mut ids = 0;
    for segment in segments(path) {
        let length = if matches!(segment, [byte] if SEPARATORS.contains(byte)) { 1 } else { constant_length(segment) };
        let (constant, id) = segment.split_at(length);
        name.extend_from_slice(constant);
        if !id.is_empty() {
            name.push(b'?');
            push_value(values, id);
            ids += 1;
        }
    }
    // No redactor could put a token together again that lacks a part.
    if values.len() < ids {
        values.clear();
    }
    bounded(&name, MAX_NAME_BYTES)
}

/// A key of Redis as the names of calls have it, like `cart:?`.
pub fn key_pattern(key: &str) -> String {
    name_with_path("", key.as_bytes(), &mut Vec::new()).split_off(1)
}

/// The parts of a path, and each separator. A mail address is one part.
fn segments(path: &[u8]) -> impl Iterator<Item = &[u8]> {
    let is_in_part = |byte: &u8| *byte == b'.' || !SEPARATORS.contains(byte);
    path.chunk_by(move |a, b| is_in_part(a) && is_in_part(b)).flat_map(|part| {
        let stays_whole = is_mail_address(part);
        part.chunk_by(move |a, b| stays_whole || (*a != b'.' && *b != b'.'))
    })
}

fn is_mail_address(text: &[u8]) -> bool {
    text.contains(&b'@') || text.windows(3).any(|bytes| bytes == b"%40")
}

/// The length of the plain words that begin a segment, such as `task-` in `task-17-b`.
fn constant_length(segment: &[u8]) -> usize {
    if matches!(segment, [b'v', b'0'..=b'9'] | b"oauth2") {
        return segment.len();
    }
    if is_random_token(segment) || is_mail_address(segment) {
        return 0;
    }
    let is_joiner = |byte: &u8| b"-_".contains(byte);
    let is_plain = |word: &&[u8]| {
        // A hash or a UUID may begin without a digit.
        let is_hex = word.iter().take_while(|byte| byte.is_ascii_hexdigit()).count() >= 8;
        !is_hex && word.iter().all(|byte| byte.is_ascii_alphabetic() || is_joiner(byte))
    };
    segment.split_inclusive(is_joiner).take_while(is_plain).map(<[u8]>::len).sum()
}

fn is_random_token(segment: &[u8]) -> bool {
    let capitals = segment.iter().filter(|byte| byte.is_ascii_uppercase()).count();
    segment.len() >= MIN_TOKEN_BYTES && 4 * capitals > segment.len() && segment.iter().any(u8::is_ascii_lowercase)
}
