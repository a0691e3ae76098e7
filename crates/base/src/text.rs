//! Decodes text files that are UTF-8 or have a byte order mark, and words texts, counts and lists
//! for messages.

use std::fmt::Display;
use std::io;
use std::path::Path;

use encoding_rs::UTF_8;

const HOW_TO_SAVE: &str =
    "save it as UTF-8 (in Excel, as \"CSV UTF-8\"), or convert it with `iconv -f ENCODING -t UTF-8`";

/// The first `max_chars` characters, and `...` if there are more.
pub fn shortened(text: &str, max_chars: usize) -> String {
    text.char_indices().nth(max_chars).map_or_else(|| text.to_string(), |(end, _)| format!("{}...", &text[..end]))
}

/// `1 request`, `2 requests`.
pub fn counted<N: Display + PartialEq + From<u8>>(count: N, noun: &str) -> String {
    if count == N::from(1) { format!("1 {noun}") } else { format!("{count} {noun}s") }
}

/// `a, b and c`. The text is empty if there are no items.
pub fn listed(items: impl IntoIterator<Item = String>) -> String {
    let mut items = Vec::from_iter(items);
    let last = items.pop().unwrap_or_default();
    if items.is_empty() { last } else { format!("{} and {last}", items.join(", ")) }
}

/// Reads a file, and [decodes](decode) it.
///
/// # Errors
/// If it cannot be read or decoded. The caller adds the file's name.
pub fn read(file: impl AsRef<Path>) -> io::Result<String> {
    decode(&std::fs::read(file)?)
}

/// Decodes UTF-8, or the encoding of a byte order mark, which is dropped. No encoding is guessed,
/// because a wrong guess would change the user's data without an error.
///
/// # Errors
/// If the bytes are anything else. The message says how to save the file.
pub fn decode(bytes: &[u8]) -> io::Result<String> {
    let (text, encoding, has_errors) = UTF_8.decode(bytes);
    // UTF-16 without a mark can be valid UTF-8, with a zero byte beside each Latin letter.
    let Some(first) = text.find(|letter: char| letter == '\0' || (has_errors && letter == char::REPLACEMENT_CHARACTER))
    else {
        return Ok(text.into_owned());
    };
    let line = text[..first].matches('\n').count() + 1;
    let message = format!("line {line} is not {} text; {HOW_TO_SAVE}", encoding.name());
    Err(io::Error::new(io::ErrorKind::InvalidData, message))
}

/// Like [`decode`], for files in which a damaged letter does no harm, such as logs. It becomes U+FFFD.
///
/// # Errors
/// If the bytes are not text at all.
pub fn decode_lossy(bytes: &[u8]) -> io::Result<String> {
    let (text, ..) = UTF_8.decode(bytes);
    if text.contains('\0') {
        return Err(io::Error::new(io::ErrorKind::InvalidData, "it is not a text file"));
    }
    Ok(text.into_owned())
}

/// Splits `KEY=VALUE`.
///
/// # Errors
/// If there is no `=`, or no key.
pub fn split_setting(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((key, value)) if !key.trim().is_empty() => Ok((key.trim().to_string(), value.trim().to_string())),
        _ => Err(format!("expected `KEY=VALUE`, not `{text}`")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn utf16(text: &str, to_bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(to_bytes).collect()
    }

    #[test]
    fn unicode_reads_the_same_however_it_was_saved() {
        let text = "name\r\n李四 \u{fffd}\r\n";
        let marked = format!("\u{feff}{text}");
        for saved in [text.into(), utf16(&marked, u16::to_le_bytes), utf16(&marked, u16::to_be_bytes), marked.into()] {
            assert_eq!(decode(&saved).unwrap(), text);
        }
    }

    #[test]
    fn other_bytes_are_refused_with_their_line() {
        for (saved, start) in [
            (&b"name\n\xc0\xee\xcb\xc4\n"[..], "line 2 is not UTF-8 text; save it as UTF-8"),
            (b"M\xfcller", "line 1 is not UTF-8 text"),
            (&utf16("name", u16::to_le_bytes), "line 1 is not UTF-8 text"),
            (b"\xff\xfea\0\0\xd8", "line 1 is not UTF-16LE text"),
        ] {
            let error = decode(saved).unwrap_err().to_string();
            assert!(error.starts_with(start), "{error}");
        }
    }

    #[test]
    fn a_log_may_have_damaged_letters() {
        assert_eq!(decode_lossy(b"M\xfcller").unwrap(), "M\u{fffd}ller");
        assert!(decode_lossy(b"\x7fELF\x02\x01\x01\0\0").is_err());
    }

    #[test]
    fn counts_and_lists_read_as_english() {
        assert_eq!([0, 1, 2].map(|count: usize| counted(count, "node")), ["0 nodes", "1 node", "2 nodes"]);
        let first = |count| listed(["a", "b", "c"].into_iter().take(count).map(String::from));
        assert_eq!([0, 1, 2, 3].map(first), ["", "a", "a and b", "a, b and c"]);
    }
}
