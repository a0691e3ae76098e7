//! Finds, in one pass over a text, the few stretches that could spell a secret.
//!
//! In any of our encodings, a secret consists of its own bytes and those of the encodings. Every other
//! byte, such as a space or a quote, therefore ends a stretch. If a secret has such a byte, it still ends
//! a stretch wherever it has other neighbours than in the secret. Most stretches are too short for any
//! secret, and only the others are searched and decoded.

use std::ops::Range;

use super::index::MIN_BYTES;

/// The length of `\U0001f600` after it has been escaped twice more, for a URL.
const MAX_ESCAPE_BYTES: usize = 16;
/// One bit for each pair of bytes.
const PAIR_WORDS: usize = 256 * 256 / 64;

/// What a byte can be in the spelling of a secret.
#[derive(Clone, Copy)]
enum ByteRole {
    /// No part of it.
    Separator,
    /// A part of a secret, but of no encoding.
    Literal,
    Plain,
    /// It begins an escape or an ellipsis, and a short stretch may then have the start of a secret.
    Mark,
}

/// The bytes of some secrets and of their encodings.
#[derive(Clone)]
pub(super) struct SecretAlphabet {
    roles: [ByteRole; 256],
    /// The pairs of adjacent bytes in the secrets that have a literal. Empty if none has.
    pairs: Vec<u64>,
}

impl Default for SecretAlphabet {
    fn default() -> SecretAlphabet {
        let mut roles = [ByteRole::Separator; 256];
        let alphanumerics = (b'0'..=b'9').chain(b'A'..=b'Z').chain(b'a'..=b'z');
        alphanumerics.chain(*b"+/-_#;{}").for_each(|byte| roles[usize::from(byte)] = ByteRole::Plain);
        "\\%&.…".bytes().for_each(|byte| roles[usize::from(byte)] = ByteRole::Mark);
        SecretAlphabet { roles, pairs: Vec::new() }
    }
}

impl SecretAlphabet {
    pub(super) fn add(&mut self, secret: &[u8]) {
        let mut has_literal = false;
        for byte in secret {
            if let role @ (ByteRole::Separator | ByteRole::Literal) = &mut self.roles[usize::from(*byte)] {
                *role = ByteRole::Literal;
                has_literal = true;
            }
        }
        if has_literal {
            self.pairs.resize(PAIR_WORDS, 0);
            for bit in secret.windows(2).map(|pair| pair_bit(pair[0], pair[1])) {
                self.pairs[bit / 64] |= 1 << (bit % 64);
            }
        }
    }

    pub(super) fn add_all_of(&mut self, other: &SecretAlphabet) {
        for (role, other_role) in self.roles.iter_mut().zip(other.roles) {
            if matches!(other_role, ByteRole::Literal) {
                *role = other_role;
            }
        }
        self.pairs.resize(self.pairs.len().max(other.pairs.len()), 0);
        self.pairs.iter_mut().zip(&other.pairs).for_each(|(word, other_word)| *word |= other_word);
    }

    /// The stretches of at least `min_bytes`, and the shorter ones that have a mark.
    pub(super) fn candidates(&self, text: &[u8], min_bytes: usize) -> Vec<Range<usize>> {
        let length = text.len();
        let mut found = Vec::new();
        let mut start = 0;
        let mut needed = min_bytes;
        // Before this position, the previous byte may be the end of an escape.
        let mut escapes_end = 0;
        let mut at = 0;
        while at <= length {
            match if at < length { self.roles[text[at] as usize] } else { ByteRole::Separator } {
                ByteRole::Plain => {}
                ByteRole::Mark => {
                    needed = MIN_BYTES;
                    escapes_end = at + 1 + MAX_ESCAPE_BYTES;
                }
                ByteRole::Literal if at < escapes_end || self.fits_neighbours(text, at) => {}
                ByteRole::Literal | ByteRole::Separator => {
                    if at - start >= needed {
                        found.push(start..at);
                    }
                    start = at + 1;
                    needed = min_bytes;
                    escapes_end = 0;
                }
            }
            at += 1;
        }
        found
    }

    /// Whether the literal at this position has a neighbour as in a secret, or one that may be an escape.
    fn fits_neighbours(&self, text: &[u8], at: usize) -> bool {
        let is_pair = |first: u8, second: u8| {
            let bit = pair_bit(first, second);
            self.pairs[bit / 64] & (1 << (bit % 64)) != 0
        };
        // An entity of HTML may be longer than other escapes.
        let fits_previous = at > 0 && (text[at - 1] == b';' || is_pair(text[at - 1], text[at]));
        let fits_next = |next: &u8| matches!(self.roles[*next as usize], ByteRole::Mark) || is_pair(text[at], *next);
        fits_previous || text.get(at + 1).is_some_and(fits_next)
    }
}

fn pair_bit(first: u8, second: u8) -> usize {
    first as usize * 256 + second as usize
}
