//! Replaces the random words of an outgoing call, any of which may be a credential, by made-up ones.
//!
//! A made-up word depends only on the real one. So a word is the same in all calls and files, and the
//! stand-in can mask a live call to compare it with the recorded ones.

use base::{Rng, Seed};
use plan::secret::{pseudonym, random_words};

use super::shape::is_uuid;

/// Shorter than for a variable: a made-up word does no harm in a call, as a redacted one would in a report.
const MIN_MASKED_BYTES: usize = 12;
/// Of the words in a prefix like `sk_live_`.
const MAX_PLAIN_BYTES: usize = 8;

/// The text with `replace(word)` in place of each random word.
pub fn replace_random_words<'t>(text: &'t str, replace: &mut dyn FnMut(&'t str) -> String) -> String {
    /// A longer name of a field is an id.
    const MAX_NAME_BYTES: usize = 24;
    let mut out = String::with_capacity(text.len());
    let mut done = 0;
    for span in random_words(text, MIN_MASKED_BYTES) {
        let is_name = text[span.end..].starts_with("\":") || text[..span.start].trim_end_matches('/').ends_with('<');
        if !is_name || span.len() >= MAX_NAME_BYTES {
            out += &text[done..span.start];
            done = span.end;
            out += &replace(&text[span]);
        }
    }
    out + &text[done..]
}

/// The words that [`masked`] replaces.
pub fn maskable_words(text: &str) -> Vec<&str> {
    let mut words = Vec::new();
    replace_random_words(text, &mut |word| {
        words.push(word);
        String::new()
    });
    words
}

/// The text with a made-up word in place of each random one.
pub fn masked(text: &str) -> String {
    replace_random_words(text, &mut masked_word)
}

/// A word of the same form. It keeps a prefix like `ch_`, and the version of a UUID.
pub fn masked_word(word: &str) -> String {
    /// Hexadecimal digits of the hash. So few tell words apart, but cannot confirm a guess of a key.
    const SEED_DIGITS: usize = 6;
    let hash = pseudonym("", word);
    let mut rng = Seed(0).derive(&hash[hash.len() - SEED_DIGITS..]).rng();
    let mut made_up = String::new();
    for part in word.split_inclusive('_') {
        let is_plain = |name: &str| name.len() <= MAX_PLAIN_BYTES && name.bytes().all(|it| it.is_ascii_lowercase());
        let is_kept = part.strip_suffix('_').is_some_and(is_plain);
        made_up += &if is_kept { part.into() } else { of_same_form(part, &mut rng) };
    }
    if is_uuid(word) {
        // The version and the variant.
        for at in [14, 19] {
            made_up.replace_range(at..=at, &word[at..=at]);
        }
    }
    made_up
}

/// A random text with the same kind of character in each place.
pub fn of_same_form(text: &str, rng: &mut Rng) -> String {
    let is_hexadecimal = text.chars().all(|it| it.is_ascii_hexdigit() || it == '-');
    let letters = if is_hexadecimal { 6 } else { 26 };
    let mut draw = |first: u8, count: u64| char::from(first + rng.below(count) as u8);
    let replace = |it: char| match it {
        _ if it.is_numeric() => draw(b'1', 9),
        _ if it.is_uppercase() => draw(b'A', letters),
        _ if it.is_alphabetic() => draw(b'a', letters),
        _ => it,
    };
    text.chars().map(replace).collect()
}
