//! Guesses from the shape of a value whether a program has generated it.

use std::ops::Range;
use std::sync::LazyLock;

use regex::Regex;

/// A shorter value is in two places by chance too often.
const MIN_TOKEN_BYTES: usize = 8;
/// A longer run of Base64 is a file, or the state of a page. Servers accept no header of this size.
const MIN_FILE_BYTES: usize = 8 << 10;

/// Whether a value is long enough for a token, and is no sentence or URL. It is one if there is further evidence: its
/// field has a secret name, or a replay has got another value in its place.
pub fn may_be_token(value: &str) -> bool {
    let is_text = || value.contains(char::is_whitespace) || value.starts_with("http:") || value.starts_with("https:");
    value.len() >= MIN_TOKEN_BYTES && (is_file_content(value) || !is_text())
}

/// Whether a value is a token or a long id by its shape alone.
pub fn is_token(value: &str) -> bool {
    if is_file_content(value) {
        return true;
    }
    if !may_be_token(value) || value.contains("://") || is_email(value) || is_day(value) {
        return false;
    }
    let capitals = value.bytes().filter(u8::is_ascii_uppercase).count();
    let has_random_case =
        (capitals * 4 > value.len() || (capitals >= 4 && value.len() >= 16)) && value.contains(char::is_lowercase);
    has_random_case || value.contains(|c: char| c.is_ascii_digit())
}

/// Whether a segment of a path, or a word of a page, may be an id or a token of any length.
pub fn is_variable(segment: &str) -> bool {
    let is_version = segment.len() == 2 && segment.starts_with('v');
    if segment.contains(|it: char| it.is_ascii_digit()) && !is_version {
        return true;
    }
    let capitals = segment.matches(char::is_uppercase).count();
    capitals > 1 && capitals * 4 > segment.len()
}

/// Whether a value is a UUID, with its hyphens.
pub fn is_uuid(value: &str) -> bool {
    let has_groups = value.len() == 36 && value.split('-').map(str::len).eq([8, 4, 4, 4, 12]);
    has_groups && value.chars().all(|c| c.is_ascii_hexdigit() || c == '-')
}

/// Whether a value is a file: binary, or in Base64, perhaps as a `data:` URL. It may be replaced as a whole, but has no
/// parts. Only its two ends are looked at, so that a photo takes no longer than a thumbnail.
pub fn is_file_content(value: &str) -> bool {
    const SAMPLE_BYTES: usize = 256;
    if value.len() < MIN_FILE_BYTES {
        return false;
    }
    let bytes = value.as_bytes();
    let is_binary = value.chars().take(SAMPLE_BYTES).any(|c| matches!(c, '\0' | char::REPLACEMENT_CHARACTER));
    // A multipart body has fields beside its files.
    if is_binary && !value.starts_with("--") {
        return true;
    }
    let start = if value.starts_with("data:") { SAMPLE_BYTES } else { 0 };
    let samples = [&bytes[start..start + SAMPLE_BYTES], &bytes[bytes.len() - SAMPLE_BYTES..]];
    samples.into_iter().all(|sample| {
        // Some encoders break their lines. A list with one id on each line has shorter ones, or is hexadecimal.
        let lines = Vec::from_iter(sample.split(|byte| *byte == b'\n'));
        let has_long_lines = lines.len() <= 6 && !sample.iter().all(|it| it.is_ascii_hexdigit() || *it == b'\n');
        let is_encoded = |line: &&[u8]| line.iter().all(|byte| is_base64(*byte) || matches!(byte, b'=' | b'\r'));
        (lines.len() == 1 || has_long_lines) && lines.iter().all(is_encoded)
    })
}

/// Where a longer text has files in Base64, which may have the escapes of JSON or of a form.
pub(crate) fn file_contents(text: &str) -> Vec<Range<usize>> {
    let bytes = text.as_bytes();
    let mut files = Vec::new();
    let mut start = 0;
    while bytes.len() >= start + MIN_FILE_BYTES {
        let mut end = start;
        loop {
            end += match bytes[end..] {
                [b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'+' | b'/' | b'-' | b'_', ..] => 1,
                [b'\\', b'/', ..] => 2,
                [b'%', b'2', b'B' | b'F' | b'b' | b'f', ..] => 3,
                _ => break,
            };
        }
        files.extend((end - start >= MIN_FILE_BYTES).then_some(start..end));
        start = end + 1;
    }
    files
}

/// The pieces of a text before, between and after its [`file_contents`].
pub(crate) fn outside_files(text: &str) -> Vec<&str> {
    if is_file_content(text) {
        return Vec::new();
    }
    let mut pieces = Vec::new();
    let mut start = 0;
    for file in file_contents(text) {
        pieces.push(&text[start..file.start]);
        start = file.end;
    }
    pieces.push(&text[start..]);
    pieces
}

fn is_base64(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'+' | b'/' | b'-' | b'_')
}

/// Whether a word is too odd to be in two places by chance, like `48151`, `X7K2P9` or `kgDOIudGfA`.
pub(crate) fn is_code(word: &str) -> bool {
    let bytes = word.as_bytes();
    if bytes.len() >= MIN_FILE_BYTES || !bytes.iter().all(u8::is_ascii_alphanumeric) {
        return false;
    }
    let changes = |class: fn(&u8) -> bool| bytes.windows(2).filter(|pair| class(&pair[0]) != class(&pair[1])).count();
    let digits = bytes.iter().filter(|byte| byte.is_ascii_digit()).count();
    match bytes.len() {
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
pub(crate) fn is_redacted(value: &str) -> bool {
    ["REDACTED", "[redacted]", "<redacted>", "FILTERED", "SCRUBBED"].iter().any(|mark| value.contains(mark))
        || (value.len() >= 3 && value.bytes().all(|byte| byte == b'*'))
}

/// Whether a value is a mail address.
pub fn is_email(value: &str) -> bool {
    value.split_once('@').is_some_and(|(_, domain)| domain.contains('.')) && !value.starts_with('/')
}

/// Whether a value begins with a date, like `2027-01-04`.
pub fn is_date(value: &str) -> bool {
    matches!(value.as_bytes(), [b'1' | b'2', _, _, _, b'-', b'0' | b'1', _, b'-', ..])
}

/// A time of day may be a version or a cursor, but a day is chosen.
fn is_day(value: &str) -> bool {
    value.len() == "2000-01-01".len() && is_date(value)
}

/// Whether a segment of a path is a name in words, like `01_dashboard` or `oauth2-callback`.
pub(crate) fn is_route(segment: &str) -> bool {
    static WORDS: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(r"^([a-zA-Z][a-z]*|)\d{0,2}([_.-]([a-zA-Z][a-z]*|)\d{0,2})+$").expect("a valid pattern")
    });
    WORDS.is_match(segment)
}
