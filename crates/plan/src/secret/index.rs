//! Finds any of up to a million secrets in a text. A secret takes the same room however long it is:
//! only its first bytes, its length and a hash are kept.
//!
//! An Aho-Corasick automaton would have to be built again for each token that a response brings.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use super::candidates::SecretAlphabet;

/// Shorter values are not searched for: they occur in any text.
pub(super) const MIN_BYTES: usize = 4;
/// Shorter values are only found as whole words: the password `test` is not in `latest`.
pub(super) const MIN_BYTES_INSIDE_WORD: usize = 8;
const HEAD_BYTES: usize = 24;
/// The filter lets at most one in this many positions of an unrelated text through.
const FILTER_BITS_PER_SECRET: usize = 32;

/// Identifies a secret. Those with the same head are ordered by length.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct SecretKey {
    /// The first bytes, padded with zeros.
    head: [u8; HEAD_BYTES],
    length: usize,
    hash: u64,
}

impl SecretKey {
    pub(super) fn new(secret: &[u8]) -> SecretKey {
        SecretKey { head: head_of(secret), length: secret.len(), hash: extend_hash(0, secret) }
    }
}

/// A secret in a text.
pub(super) struct SecretMatch<'s> {
    pub span: Range<usize>,
    pub replacement: &'s str,
}

/// Secrets, each with the text that replaces it.
#[derive(Clone, Default)]
pub(super) struct SecretIndex {
    replacements: BTreeMap<SecretKey, Arc<str>>,
    /// Bit n is set if a head has n bytes.
    head_lengths: u32,
    max_length: usize,
    alphabet: SecretAlphabet,
    /// A Bloom filter of the secrets' first bytes, which spares most searches of the tree.
    filter: Vec<u64>,
    /// How many secrets the filter has, including removed ones.
    filtered: usize,
}

impl SecretIndex {
    pub(super) fn len(&self) -> usize {
        self.replacements.len()
    }

    pub(super) fn contains(&self, key: &SecretKey) -> bool {
        self.replacements.contains_key(key)
    }

    /// Returns the key, unless the secret is known.
    pub(super) fn insert_new(&mut self, secret: &[u8], replacement: Arc<str>) -> Option<SecretKey> {
        let key = SecretKey::new(secret);
        if self.contains(&key) {
            return None;
        }
        self.alphabet.add(secret);
        self.insert(key, replacement);
        Some(key)
    }

    fn insert(&mut self, key: SecretKey, replacement: Arc<str>) {
        self.replacements.insert(key, replacement);
        self.head_lengths |= 1 << key.length.min(HEAD_BYTES);
        self.max_length = self.max_length.max(key.length);
        self.filtered += 1;
        if self.filtered * FILTER_BITS_PER_SECRET <= self.filter.len() * 64 {
            return add_to_filter(&mut self.filter, &key);
        }
        self.filtered = self.len();
        self.filter = vec![0; self.len().next_power_of_two().max(64)];
        self.replacements.keys().for_each(|key| add_to_filter(&mut self.filter, key));
    }

    pub(super) fn remove(&mut self, key: &SecretKey) {
        self.replacements.remove(key);
    }

    pub(super) fn append(&mut self, other: SecretIndex) {
        if self.replacements.is_empty() {
            *self = other;
            return;
        }
        self.alphabet.add_all_of(&other.alphabet);
        other.replacements.into_iter().for_each(|(key, replacement)| self.insert(key, replacement));
    }

    pub(super) fn append_new(&mut self, mut other: SecretIndex) {
        other.replacements.retain(|key, _| !self.contains(key));
        self.append(other);
    }

    /// No secret is shorter, and a shorter start of one is only looked for before a plain ellipsis.
    pub(super) fn min_length(&self) -> usize {
        const MAX_MIN_LENGTH: usize = 12;
        MAX_MIN_LENGTH.min(self.head_lengths.trailing_zeros() as usize)
    }

    /// The stretches of `text` that could spell a secret, in any encoding.
    pub(super) fn candidates(&self, text: &[u8]) -> Vec<Range<usize>> {
        self.alphabet.candidates(text, self.min_length())
    }

    /// The secrets in `text`, which may overlap. A secret also counts if one of `ellipses` cuts it off.
    pub(super) fn find(&self, text: &[u8], ellipses: &[&str]) -> Vec<SecretMatch<'_>> {
        let mut found: Vec<SecretMatch<'_>> = Vec::new();
        if self.replacements.is_empty() {
            return found;
        }
        let cuts = ellipses.iter().flat_map(|ellipsis| {
            let starts = memchr::memchr_iter(ellipsis.as_bytes()[0], text);
            starts.filter(|at| text[*at..].starts_with(ellipsis.as_bytes()))
        });
        let mut cuts = Vec::from_iter(cuts);
        cuts.sort_unstable();
        if cuts.is_empty() && text.len() < self.min_length() {
            return found;
        }
        let has_short = (self.head_lengths.trailing_zeros() as usize) < MIN_BYTES_INSIDE_WORD;
        let mut at = 0;
        while at + MIN_BYTES <= text.len() {
            let rest = &text[at..];
            let mut longest = None;
            if rest.first_chunk().is_some_and(|start| self.may_begin(*start)) {
                let cut = cuts.get(cuts.partition_point(|cut| *cut < at + MIN_BYTES_INSIDE_WORD));
                longest = self.long_prefix(rest).max(cut.and_then(|cut| self.truncated(&text[at..*cut])));
            }
            if has_short && longest.is_none() && starts_word(text, at) {
                longest = self.short_word(rest);
            }
            if let Some((length, replacement)) = longest {
                found.push(SecretMatch { span: at..at + length, replacement });
                // Keeps the time linear for a long secret that overlaps itself.
                at += length.saturating_sub(HEAD_BYTES);
            }
            at += 1;
        }
        found.extend(cuts.iter().filter_map(|cut| self.short_truncated(&text[..*cut])));
        found
    }

    fn may_begin(&self, start: [u8; 8]) -> bool {
        let bit = filter_bit(&self.filter, start);
        self.filter[bit / 64] & (1 << (bit % 64)) != 0
    }

    /// The longest secret with which `text` begins, of those that count inside a word.
    fn long_prefix(&self, text: &[u8]) -> Option<(usize, &str)> {
        let mut shorter = (MIN_BYTES_INSIDE_WORD..HEAD_BYTES).rev();
        self.prefix_with_full_head(text).or_else(|| shorter.find_map(|length| self.whole_head(text.get(..length)?)))
    }

    /// Tries each length that a secret with this head has: JSON Web Tokens all begin alike.
    fn prefix_with_full_head(&self, text: &[u8]) -> Option<(usize, &str)> {
        let mut key = SecretKey { head: *text.first_chunk()?, length: 0, hash: 0 };
        let mut longest = None;
        while let Some((next, _)) = self.first_longer(key.head, key.length) {
            if next.head != key.head || next.length > text.len() {
                break;
            }
            key.hash = extend_hash(key.hash, &text[key.length..next.length]);
            key.length = next.length;
            if let Some(replacement) = self.replacements.get(&key) {
                longest = Some((key.length, &**replacement));
            }
        }
        longest
    }

    fn short_word(&self, text: &[u8]) -> Option<(usize, &str)> {
        let ends_word = |length: &usize| !text.get(*length).is_some_and(u8::is_ascii_alphanumeric);
        let mut lengths = (MIN_BYTES..MIN_BYTES_INSIDE_WORD).rev().filter(ends_word);
        lengths.find_map(|length| self.whole_head(text.get(..length)?))
    }

    /// Looks up a candidate that fits into a head.
    fn whole_head(&self, candidate: &[u8]) -> Option<(usize, &str)> {
        if self.head_lengths & (1 << candidate.len()) == 0 {
            return None;
        }
        Some((candidate.len(), self.replacements.get(&SecretKey::new(candidate))?))
    }

    /// Looks for a longer secret that begins with `start`, as far as its head shows.
    fn truncated(&self, start: &[u8]) -> Option<(usize, &str)> {
        if start.len() >= self.max_length {
            return None;
        }
        let (key, replacement) = self.first_longer(head_of(start), start.len())?;
        key.head.starts_with(&start[..start.len().min(HEAD_BYTES)]).then_some((start.len(), replacement))
    }

    /// The start of a secret at the end of `text` that is too short for the filter.
    fn short_truncated(&self, text: &[u8]) -> Option<SecretMatch<'_>> {
        let starts = (MIN_BYTES..MIN_BYTES_INSIDE_WORD).rev().filter_map(|length| text.len().checked_sub(length));
        let mut starts = starts.filter(|at| starts_word(text, *at));
        starts.find_map(|at| Some(SecretMatch { span: at..text.len(), replacement: self.truncated(&text[at..])?.1 }))
    }

    /// The first secret with this head and more than `length` bytes, or else with a later head.
    fn first_longer(&self, head: [u8; HEAD_BYTES], length: usize) -> Option<(&SecretKey, &Arc<str>)> {
        self.replacements.range(SecretKey { head, length: length + 1, hash: 0 }..).next()
    }
}

fn starts_word(text: &[u8], at: usize) -> bool {
    at == 0 || !text[at - 1].is_ascii_alphanumeric()
}

fn head_of(secret: &[u8]) -> [u8; HEAD_BYTES] {
    let mut head = [0; HEAD_BYTES];
    let length = secret.len().min(HEAD_BYTES);
    head[..length].copy_from_slice(&secret[..length]);
    head
}

/// FNV-1a, which can be continued at any byte. A collision only redacts too much.
fn extend_hash(hash: u64, bytes: &[u8]) -> u64 {
    bytes.iter().fold(hash, |hash, byte| (hash ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3))
}

fn add_to_filter(filter: &mut [u64], key: &SecretKey) {
    let bit = filter_bit(filter, *key.head.first_chunk().expect("a head is longer"));
    filter[bit / 64] |= 1 << (bit % 64);
}

/// Fibonacci hashing. The filter's length is a power of two.
fn filter_bit(filter: &[u64], start: [u8; 8]) -> usize {
    let bits = (filter.len() * 64).trailing_zeros();
    (u64::from_le_bytes(start).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> (64 - bits)) as usize
}
