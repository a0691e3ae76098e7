//! Decodes text files saved as UTF-8, UTF-16 or Latin-1, and shortens texts for messages.

use std::io;

/// The first `max_chars` characters, and `...` if there are more.
pub fn shortened(text: &str, max_chars: usize) -> String {
    text.char_indices().nth(max_chars).map_or_else(|| text.to_string(), |(end, _)| format!("{}...", &text[..end]))
}

/// Decodes UTF-8, or what Windows saves instead: UTF-16 with or without a byte order mark, or one
/// byte per character.
///
/// # Errors
/// If the bytes are not text.
pub fn decode(bytes: Vec<u8>) -> io::Result<String> {
    let words = |bytes: &[u8], from_bytes: fn([u8; 2]) -> u16| {
        let words: Vec<u16> = bytes.chunks_exact(2).map(|pair| from_bytes([pair[0], pair[1]])).collect();
        String::from_utf16_lossy(&words)
    };
    Ok(match bytes[..] {
        [0xff, 0xfe, ..] => words(&bytes[2..], u16::from_le_bytes),
        [0xfe, 0xff, ..] => words(&bytes[2..], u16::from_be_bytes),
        // Text has no zero bytes, except in UTF-16, where each Latin letter has one.
        [a, 0, b, 0, ..] if a > 0 && b > 0 => words(&bytes, u16::from_le_bytes),
        [0, a, 0, b, ..] if a > 0 && b > 0 => words(&bytes, u16::from_be_bytes),
        _ if bytes.contains(&0) => return Err(io::Error::new(io::ErrorKind::InvalidData, "it is not a text file")),
        _ => {
            String::from_utf8(bytes).unwrap_or_else(|other| other.as_bytes().iter().copied().map(char::from).collect())
        }
    })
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

    #[test]
    fn however_it_was_saved_it_reads_the_same() {
        let text = "name = \"f\u{fc}nf\"\r\n";
        let words = |of: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(of).collect::<Vec<u8>>();
        let (little, big) = (words(u16::to_le_bytes), words(u16::to_be_bytes));
        let latin: Vec<u8> = text.chars().map(|letter| letter as u8).collect();
        let marked = |mark: [u8; 2], words: &[u8]| [&mark, words].concat();
        for saved in [text.into(), marked([0xff, 0xfe], &little), marked([0xfe, 0xff], &big), little, big, latin] {
            assert_eq!(decode(saved).unwrap(), text);
        }
        assert!(decode(b"\x7fELF\x02\x01\x01\0\0".to_vec()).is_err());
    }
}
