//! Finds the words of a text that a random generator has probably made.
//!
//! A name such as `HeapDumpOnOutOfMemoryError` or `x86_64-unknown-linux-gnu` consists of the pairs of
//! letters that English has, and seldom changes between letters and digits. A key does neither.

use std::ops::Range;

/// For each letter, those that follow it in the 270 most frequent pairs of technical English.
#[rustfmt::skip]
const USUAL_FOLLOWERS: [&str; 26] = [
    "bcdgiklmnprstuvwxy", "aeijlorsuy", "acehiklmorstu", "adeilorsu", "abcdefgilmnopqrstvwxy", "aefilorstu",
    "aehilnorsu", "aeiort", "abcdefglmnoprstvxz", "", "eis", "adeilostuy", "abeimopsu", "acdefgiklnopstuv",
    "abcdfgiklmnoprstuvw", "aeiloprstuy", "u", "acdefgiklmnoprstuvy", "acehiklmopstuy", "acdefhilmoprstuy",
    "abcdefgilmnprst", "aeio", "aehinors", "ceipt", "npst", "e",
];

/// Where a text has random words of at least `min_bytes`, in order. A word consists of letters, digits,
/// `-`, `_` and `+`. An escape such as `%2F` or `\n` and the host of a URL belong to no word.
pub fn random_words(text: &str, min_bytes: usize) -> Vec<Range<usize>> {
    let bytes = text.as_bytes();
    let mut words = Vec::new();
    let mut host = 0..0;
    let mut at = 0;
    while at < bytes.len() {
        let rest = &bytes[at..];
        let length = rest.iter().take_while(|byte| is_word_byte(**byte)).count();
        if length >= min_bytes && !host.contains(&at) && is_random(&rest[..length], min_bytes) {
            words.push(at..at + length);
        }
        if let Some(mark) = ["://", r":\/\/"].iter().find(|mark| rest.starts_with(mark.as_bytes())) {
            host = host_at(bytes, at + mark.len());
        }
        at += if length > 0 { length } else { escape_length(rest) };
    }
    words
}

fn is_word_byte(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_' | b'+')
}

/// The host of the URL whose authority begins at `start`.
fn host_at(text: &[u8], start: usize) -> Range<usize> {
    let length = text[start..].iter().take_while(|byte| **byte > b' ' && !b"/?#\\\"'<,".contains(byte)).count();
    let authority = &text[start..start + length];
    let host_start = authority.iter().rposition(|byte| *byte == b'@').map_or(0, |at| at + 1);
    start + host_start..start + length
}

/// One, if the text begins with no escape.
fn escape_length(text: &[u8]) -> usize {
    let has_hex = |digits: Range<usize>| text.get(digits).is_some_and(|it| it.iter().all(u8::is_ascii_hexdigit));
    match text {
        [b'%', b'2', b'5', ..] if has_hex(3..5) => 5,
        [b'%', ..] if has_hex(1..3) => 3,
        [b'\\', b'u', ..] if has_hex(2..6) => 6,
        [b'\\', b'n' | b'r' | b't' | b'\\', ..] => 2,
        _ => 1,
    }
}

/// Each part between two joiners is judged by itself, so that a prefix like `sk_live_` changes nothing.
pub(super) fn is_random(word: &[u8], min_bytes: usize) -> bool {
    /// Shorter parts are abbreviations like `k8s`.
    const MIN_PART_BYTES: usize = 5;
    /// A time has fewer: `20270109T194957Z`.
    const MIN_LETTERS: usize = 4;
    let parts = || word.split(|byte| !byte.is_ascii_alphanumeric());
    if is_hexadecimal(word, min_bytes) || parts().any(|part| is_hexadecimal(part, min_bytes)) {
        return true;
    }
    let mut odd_bytes = 0;
    let mut total = 0;
    for part in parts().filter(|part| part.len() >= MIN_PART_BYTES) {
        let points: usize = part.windows(2).map(|pair| oddness(pair[0], pair[1])).sum();
        // Random text has more than one point for each character, and names have a third of that.
        if points * 5 >= part.len() * 3 {
            odd_bytes += part.len();
            total += points;
        }
    }
    let letters = word.iter().filter(|byte| byte.is_ascii_alphabetic()).count();
    letters >= MIN_LETTERS && odd_bytes.min(total) * 4 >= min_bytes * 3
}

/// A UUID is too. A decimal number is not.
pub(super) fn is_hexadecimal(word: &[u8], min_digits: usize) -> bool {
    let digits = || word.iter().filter(|byte| **byte != b'-');
    digits().all(u8::is_ascii_hexdigit)
        && digits().count() >= min_digits
        && digits().any(u8::is_ascii_digit)
        && digits().any(u8::is_ascii_alphabetic)
}

/// From 0 to 2 points for how unusual two adjacent letters or digits are in a name.
fn oddness(first: u8, second: u8) -> usize {
    if first.is_ascii_digit() || second.is_ascii_digit() {
        return if first.is_ascii_digit() == second.is_ascii_digit() { 0 } else { 2 };
    }
    let followers = USUAL_FOLLOWERS[usize::from(first.to_ascii_lowercase() - b'a')];
    if !followers.as_bytes().contains(&second.to_ascii_lowercase()) {
        return 2;
    }
    usize::from(first.is_ascii_lowercase() && second.is_ascii_uppercase())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn random_words_are_told_from_names() {
        // The brackets show what is found.
        for marked in [
            "[ghp_R8kQ2mXv9LpT4wZc7HbN1sYd] and [made0up1value2for3a4test]",
            "[QZXWVKRJTPLMNBGH] [qzxwvkrjtplmnbgh] [XqLmVbTnRkWzHcPdAs]",
            "[6ba7b810-9dad-11d1-80b4-00c04fd430c8] [key-00000000000000000000000a]",
            r"a%2F[Xq7Lm2Vb9Tn4Rk8W]\n[Xq7Lm2Vb9Tn4Rk8W]\u0026é",
            "https://[0f3a9c1e77b20f3a]@o0f3a9c1e77b20f3a.test/[0f3a9c1e77b20f3a]",
            r"https:\/\/bucket-0f3a9c1e77b20f3a.test\/",
            "x86_64-unknown-linux-gnu HeapDumpOnOutOfMemoryError TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256",
            "Ed25519VerificationKey2020 getOAuth2AccessTokenV2 k8s-e2e-i18n-runner correcthorsebatterystaple",
            "20270109T194957Z 2027-01-09T19-49-57Z 18446744073709551615 Xq7Lm2Vb9Tn4",
        ] {
            let mut text = marked.replace(['[', ']'], "");
            for word in random_words(&text, 16).into_iter().rev() {
                text.insert(word.end, ']');
                text.insert(word.start, '[');
            }
            assert_eq!(text, marked);
        }
    }

    #[test]
    fn hardly_any_generated_key_is_missed() {
        let base62 = String::from_iter(('0'..='9').chain('a'..='z').chain('A'..='Z'));
        let mut rng = base::Seed(1).rng();
        for alphabet in [&base62[..16], &base62[..36], &base62[10..], &base62, &format!("{base62}-_")] {
            let mut draw = || alphabet.as_bytes()[rng.below(alphabet.len() as u64) as usize];
            let keys = std::iter::repeat_with(|| [0; 32].map(|_| draw())).take(1000);
            let missed = keys.filter(|key| !is_random(key, 16)).count();
            assert!(missed <= 2, "{missed} of {alphabet}");
        }
    }
}
