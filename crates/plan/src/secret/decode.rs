//! Undoes one encoding of a text, and remembers where each byte came from.
//!
//! Programs disagree on which characters they escape, so a secret has too many spellings to list.
//! The text is decoded instead. What is not validly encoded stays as it is.

use std::ops::Range;

use super::index::MIN_BYTES;

/// The longest named entity of HTML has 33 bytes.
const MAX_ENTITY_BYTES: usize = 33;

/// A way in which a program may have written a secret.
#[derive(Clone, Copy)]
pub(super) enum Encoding {
    /// String literals of JSON, Python, Go, Rust and C.
    Backslash,
    Percent,
    /// HTML and XML.
    Entity,
    /// The standard and the URL-safe alphabet, at any alignment.
    Base64,
}

/// A text after decoding.
#[derive(Default)]
pub(super) struct DecodedText {
    pub bytes: Vec<u8>,
    /// For each byte, its span in the encoded text.
    sources: Vec<Range<u32>>,
}

impl DecodedText {
    /// Where a span, which is not empty, was in the encoded text.
    pub(super) fn source(&self, span: &Range<usize>) -> Range<usize> {
        let start = self.sources[span.start].start;
        let end = self.sources[span.end - 1].end.max(start);
        start as usize..end as usize
    }

    fn push(&mut self, byte: u8, source: Range<usize>) {
        self.bytes.push(byte);
        self.sources.push(source.start as u32..source.end as u32);
    }

    fn copy(&mut self, text: &[u8], span: Range<usize>) {
        self.sources.extend((span.start as u32..span.end as u32).map(|at| at..at + 1));
        self.bytes.extend_from_slice(&text[span]);
    }
}

impl Encoding {
    /// `None` if nothing in the text has this encoding.
    pub(super) fn decode(self, text: &[u8]) -> Option<DecodedText> {
        match self {
            Encoding::Backslash => unescape(text, b'\\', backslash),
            Encoding::Percent => unescape(text, b'%', percent),
            Encoding::Entity => unescape(text, b'&', entity),
            Encoding::Base64 => base64_words(text),
        }
    }
}

/// The length of an escape sequence, and the bytes that it stands for.
type EscapeSequence = (usize, Vec<u8>);

fn unescape(text: &[u8], mark: u8, read: fn(&[u8]) -> Option<EscapeSequence>) -> Option<DecodedText> {
    let mut decoded = DecodedText::default();
    let mut done = 0;
    for at in memchr::memchr_iter(mark, text) {
        if at >= done
            && let Some((length, bytes)) = read(&text[at..])
        {
            decoded.copy(text, done..at);
            done = at + length;
            bytes.into_iter().for_each(|byte| decoded.push(byte, at..done));
        }
    }
    if done == 0 {
        return None;
    }
    decoded.copy(text, done..text.len());
    Some(decoded)
}

fn backslash(text: &[u8]) -> Option<EscapeSequence> {
    let byte = match text[1..] {
        [b'u', b'{', ..] => {
            let end = text.iter().take(10).position(|byte| *byte == b'}')?;
            return character(end + 1, number(text, 3..end, 16)?);
        }
        [b'u', ..] => return utf16(text),
        [b'U', ..] => return character(10, number(text, 2..10, 16)?),
        [b'x', ..] => return Some((4, vec![number(text, 2..4, 16)? as u8])),
        [b'0'..=b'3', ..] => return Some((4, vec![number(text, 1..4, 8)? as u8])),
        [b'b', ..] => 0x08,
        [b'f', ..] => 0x0c,
        [b'n', ..] => b'\n',
        [b'r', ..] => b'\r',
        [b't', ..] => b'\t',
        [byte, ..] if byte.is_ascii_punctuation() || byte == b' ' => byte,
        _ => return None,
    };
    Some((2, vec![byte]))
}

/// One `\uXXXX`, or a surrogate pair.
fn utf16(text: &[u8]) -> Option<EscapeSequence> {
    let units = [2..6, 8..12].into_iter().map_while(|digits| Some(number(text, digits, 16)? as u16));
    let decoded = char::decode_utf16(units).next()?.ok()?;
    character(6 * decoded.len_utf16(), decoded.into())
}

fn percent(text: &[u8]) -> Option<EscapeSequence> {
    Some((3, vec![number(text, 1..3, 16)? as u8]))
}

fn entity(text: &[u8]) -> Option<EscapeSequence> {
    let is_name = |byte: &&u8| byte.is_ascii_alphanumeric() || **byte == b'#';
    let name_length = text[1..].iter().take(MAX_ENTITY_BYTES).take_while(is_name).count();
    let written = str::from_utf8(text.get(..name_length + 2)?).ok()?;
    let decoded = html_escape::decode_html_entities(written);
    (decoded != written).then(|| (written.len(), decoded.as_bytes().to_vec()))
}

fn number(text: &[u8], digits: Range<usize>, radix: u32) -> Option<u32> {
    text.get(digits)?.iter().try_fold(0, |number, digit| Some(number * radix + char::from(*digit).to_digit(radix)?))
}

fn character(length: usize, code: u32) -> Option<EscapeSequence> {
    Some((length, char::from_u32(code)?.to_string().into_bytes()))
}

/// Decodes each word from each of its first four characters: in `/reset/c2VjcmV0`, nothing shows
/// where the Base64 begins.
fn base64_words(text: &[u8]) -> Option<DecodedText> {
    let mut decoded = DecodedText::default();
    let mut bytes = Vec::new();
    let mut start = 0;
    let sextets = Vec::from_iter(text.iter().map(|character| sextet(*character)));
    for word in sextets.split(|sextet| *sextet == NO_SEXTET) {
        for skipped in 0..4 {
            let length = word.len().saturating_sub(skipped) * 3 / 4;
            if length < MIN_BYTES {
                break;
            }
            bytes.clear();
            bytes.extend((0..length).map(|index| base64_byte(&word[skipped..], index)));
            push_utf8(&mut decoded, &bytes, start + skipped);
        }
        start += word.len() + 1;
    }
    (!decoded.bytes.is_empty()).then_some(decoded)
}

/// Byte n has its bits in the two characters from 4n/3.
fn base64_byte(sextets: &[u8], index: usize) -> u8 {
    let first = index * 4 / 3;
    let shift = 2 + 2 * (index % 3);
    (sextets[first] << shift) | (sextets[first + 1] >> (6 - shift))
}

/// Adds the stretches of UTF-8 in what the Base64 at `start` decodes to. The rest has no secret.
fn push_utf8(decoded: &mut DecodedText, bytes: &[u8], start: usize) {
    let mut offset = 0;
    for chunk in bytes.utf8_chunks() {
        if chunk.valid().len() >= MIN_BYTES {
            for (index, byte) in (offset..).zip(chunk.valid().bytes()) {
                let first = start + index * 4 / 3;
                decoded.push(byte, first..first + 2);
            }
            // Separates the stretches: no UTF-8 has this byte.
            decoded.push(0xff, start..start);
        }
        offset += chunk.valid().len() + chunk.invalid().len();
    }
}

const NO_SEXTET: u8 = 64;

fn sextet(character: u8) -> u8 {
    match character {
        b'A'..=b'Z' => character - b'A',
        b'a'..=b'z' => character - b'a' + 26,
        b'0'..=b'9' => character - b'0' + 52,
        b'+' | b'-' => 62,
        b'/' | b'_' => 63,
        _ => NO_SEXTET,
    }
}
