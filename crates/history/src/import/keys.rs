//! A fast path for parsing many maps that have the same keys.
//!
//! One program wrote all events of a history, so the text between two values (`, :time ` or
//! `,"time":`) is nearly always the same. [`KeyCache`] remembers that text and the key in it. When
//! the text recurs, one 16-byte comparison replaces scanning and lookup.

use super::notation::{Scan, Scanner};

/// The known key names, and the text that last preceded each value.
pub(crate) struct KeyCache {
    names: &'static [&'static str],
    /// For each key, the text that last followed its value, up to the next value. The two extra
    /// entries are for unknown keys and for the start of a map.
    gaps: [Gap; MAX_KEYS + 2],
}

const MAX_KEYS: usize = 16;

/// The text between two values (up to 16 bytes), and the key that it contains.
#[derive(Clone, Copy)]
struct Gap {
    text: [u64; 2],
    mask: [u64; 2],
    length: usize,
    key: usize,
}

/// A gap that matches no text.
const UNKNOWN: Gap = Gap { text: [1, 1], mask: [0, 0], length: 0, key: 0 };

impl Gap {
    #[inline(always)]
    fn matches(&self, text: [u64; 2]) -> bool {
        (text[0] & self.mask[0] ^ self.text[0]) | (text[1] & self.mask[1] ^ self.text[1]) == 0
    }
}

impl KeyCache {
    pub(crate) fn new(names: &'static [&'static str]) -> KeyCache {
        assert!(names.len() <= MAX_KEYS);
        KeyCache { names, gaps: [UNKNOWN; MAX_KEYS + 2] }
    }

    /// The pseudo-key for the start of a map.
    pub(crate) fn begin(&self) -> usize {
        self.names.len() + 1
    }

    /// Advances to the next value of the map at `begin`; `previous` is the last key. Returns the
    /// key's index, or `names.len()` for an unknown key. At the end, consumes `}` and returns
    /// `None`.
    #[inline(always)]
    pub(crate) fn next(&mut self, scanner: &mut Scanner<'_>, previous: usize, begin: usize) -> Scan<Option<usize>> {
        let gap = &self.gaps[previous];
        if let Some(text) = scanner.peek_16() {
            if gap.matches(text) {
                scanner.at += gap.length;
                return Ok(Some(gap.key));
            }
            if text[0] as u8 == b'}' {
                scanner.at += 1;
                return Ok(None);
            }
        }
        self.read(scanner, previous, begin)
    }

    #[inline(never)]
    fn read(&mut self, scanner: &mut Scanner<'_>, previous: usize, begin: usize) -> Scan<Option<usize>> {
        let from = scanner.at;
        let text = scanner.peek_16();
        if scanner.next_key(begin)?.is_none() {
            return Ok(None);
        }
        let name = scanner.word()?;
        let name = name.as_deref().unwrap_or("");
        let key = self.names.iter().position(|known| *known == name).unwrap_or(self.names.len());
        let has_value = scanner.peek()?.is_some();
        let length = scanner.at - from;
        // Cache only complete text: a comment or an undelimited key may continue elsewhere.
        if let Some(text) = text.filter(|_| has_value && length <= 16 && scanner.follows_delimiter()) {
            let byte_mask = |bytes: usize| if bytes >= 8 { u64::MAX } else { (1 << (8 * bytes)) - 1 };
            let mask = [byte_mask(length), byte_mask(length.saturating_sub(8))];
            self.gaps[previous] = Gap { text: [text[0] & mask[0], text[1] & mask[1]], mask, length, key };
        }
        Ok(Some(key))
    }
}
