//! Finds values in the text of a response. A request may send a thousand ids of one page, so each text is indexed once,
//! and each pattern runs over it once.

use std::borrow::Cow;
use std::cell::{OnceCell, RefCell};
use std::collections::{BTreeMap, HashMap};

use regex::Regex;

/// The end of a word tells it from the others, and keeps the index small.
const MAX_KEY_BYTES: usize = 256;

pub(super) struct SearchedText<'a> {
    pub text: Cow<'a, str>,
    /// Each word, backwards, with the position at which it first ends.
    word_ends: OnceCell<BTreeMap<Vec<u8>, usize>>,
    /// For each pattern: each text of its first group, with the index of its first match.
    matches: RefCell<HashMap<String, HashMap<String, usize>>>,
}

/// Whether a token that is taken from a text may have this character.
fn is_in_token(c: char) -> bool {
    c.is_ascii_alphanumeric() || matches!(c, '_' | '+' | '/' | '=' | '.' | ':' | '-')
}

impl<'a> SearchedText<'a> {
    pub(super) fn new(text: impl Into<Cow<'a, str>>) -> SearchedText<'a> {
        SearchedText { text: text.into(), word_ends: OnceCell::new(), matches: RefCell::default() }
    }

    /// The text before the first word that ends in `token`, up to that token.
    pub(super) fn before(&self, token: &str) -> Option<&str> {
        const MAX_WORDS: usize = 100;
        let key = backwards(token);
        let words = self.word_ends.get_or_init(|| word_ends(&self.text)).range(key.clone()..);
        let ends = words.take_while(|(word, _)| word.starts_with(&key)).take(MAX_WORDS);
        ends.filter_map(|(_, end)| self.text[..*end].strip_suffix(token)).min_by_key(|before| before.len())
    }

    /// The index of the first match of `pattern` whose group is `value`. Each match must contain `part`, which is
    /// much quicker to look for.
    pub(super) fn match_index(&self, pattern: &str, part: &str, value: &str) -> Option<usize> {
        let mut matches = self.matches.borrow_mut();
        matches.entry(pattern.into()).or_insert_with(|| self.first_matches(pattern, part)).get(value).copied()
    }

    fn first_matches(&self, pattern: &str, part: &str) -> HashMap<String, usize> {
        let mut first = HashMap::new();
        if memchr::memmem::find(self.text.as_bytes(), part.as_bytes()).is_some()
            && let Ok(regex) = Regex::new(pattern)
        {
            for (index, found) in regex.captures_iter(&self.text).enumerate() {
                first.entry(found[1].to_string()).or_insert(index);
            }
        }
        first
    }
}

fn backwards(word: &str) -> Vec<u8> {
    word.bytes().rev().take(MAX_KEY_BYTES).collect()
}

fn word_ends(text: &str) -> BTreeMap<Vec<u8>, usize> {
    /// No shorter value is looked for.
    const MIN_WORD_BYTES: usize = 5;
    let mut ends = BTreeMap::new();
    let mut start = 0;
    for piece in text.split_inclusive(|c| !is_in_token(c)) {
        let word = piece.trim_end_matches(|c| !is_in_token(c));
        if word.len() >= MIN_WORD_BYTES {
            ends.entry(backwards(word)).or_insert(start + word.len());
        }
        start += piece.len();
    }
    ends
}
