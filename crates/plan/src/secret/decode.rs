//! Undoes one encoding of a text, and remembers where each byte came from.
//!
//! Programs disagree on which characters they escape, so a secret has too many spellings to list.
//! The text is decoded instead. What is not validly encoded stays as it is.

use std::ops::Range;

use super::index::SecretIndex;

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
    /// Two digits for each byte, in either case and at either alignment.
    Hexadecimal,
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
    /// `None` if nothing in the text has this encoding. Almost any word is valid Base64, so what digits
    /// decode to counts only if it could spell one of the `secrets`.
    pub(super) fn decode(self, text: &[u8], secrets: &SecretIndex) -> Option<DecodedText> {
        match self {
            Encoding::Backslash => unescape(text, b'\\', backslash),
            Encoding::Percent => unescape(text, b'%', percent),
            Encoding::Entity => unescape(text, b'&', entity),
            Encoding::Base64 => BASE64.decode_words(text, secrets),
            Encoding::Hexadecimal => HEXADECIMAL.decode_words(text, secrets),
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

/// An encoding in which each character stands for some bits.
struct DigitEncoding {
    bits: usize,
    /// So many characters make whole bytes.
    group: usize,
    /// The value of each character, or `NO_DIGIT`.
    values: [u8; 256],
}

const NO_DIGIT: u8 = u8::MAX;
static BASE64: DigitEncoding = DigitEncoding::new(6, 4)
    .with(b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/", 0)
    .with(b"-_", 62);
static HEXADECIMAL: DigitEncoding = DigitEncoding::new(4, 2).with(b"0123456789abcdef", 0).with(b"ABCDEF", 10);

impl DigitEncoding {
    const fn new(bits: usize, group: usize) -> DigitEncoding {
        DigitEncoding { bits, group, values: [NO_DIGIT; 256] }
    }

    const fn with(mut self, digits: &[u8], first_value: u8) -> DigitEncoding {
        let mut index = 0;
        while index < digits.len() {
            self.values[digits[index] as usize] = first_value + index as u8;
            index += 1;
        }
        self
    }

    /// Decodes each word from each character of its first group: in `/reset/c2VjcmV0`, nothing shows
    /// where the Base64 begins.
    fn decode_words(&self, text: &[u8], secrets: &SecretIndex) -> Option<DecodedText> {
        let min_digits = (secrets.min_length() * 8).div_ceil(self.bits);
        let mut decoded = DecodedText::default();
        let mut bytes = Vec::new();
        let mut start = 0;
        while start + min_digits <= text.len() {
            let mut end = start;
            while end < text.len() && self.values[text[end] as usize] != NO_DIGIT {
                end += 1;
            }
            for first in (start..start + self.group).take_while(|first| first + min_digits <= end) {
                self.decode_digits(&text[first..end], &mut bytes);
                self.push_candidates(&mut decoded, &bytes, first, secrets);
            }
            start = end + 1;
        }
        (!decoded.bytes.is_empty()).then_some(decoded)
    }

    fn decode_digits(&self, digits: &[u8], bytes: &mut Vec<u8>) {
        bytes.clear();
        let mut pending = 0_u32;
        let mut pending_bits = 0;
        for digit in digits {
            pending = (pending << self.bits) | self.values[*digit as usize] as u32;
            pending_bits += self.bits;
            if pending_bits >= 8 {
                pending_bits -= 8;
                bytes.push((pending >> pending_bits) as u8);
            }
        }
    }

    /// Adds the stretches that could spell a secret in what the digits at `start` decode to.
    fn push_candidates(&self, decoded: &mut DecodedText, bytes: &[u8], start: usize, secrets: &SecretIndex) {
        let min_bytes = secrets.min_length();
        for span in secrets.candidates(bytes) {
            if span.len() >= min_bytes {
                for index in span {
                    // A byte has its bits in two characters.
                    let first = start + index * 8 / self.bits;
                    decoded.push(bytes[index], first..first + 2);
                }
                // Separates the stretches: no UTF-8 has this byte.
                decoded.push(0xff, start..start);
            }
        }
    }
}
