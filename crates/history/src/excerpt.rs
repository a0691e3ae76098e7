//! Shortens values and messages that are too long to print.

use std::borrow::Cow;

use base::Fingerprint;

/// A longer run of text without spaces is cut.
const MAX_WORD_BYTES: usize = 200;
/// A longer sentence is cut.
const MAX_TEXT_BYTES: usize = 2000;

/// Cuts the middle out of very long words, and then out of the whole text if it is still very long.
/// Each gap shows the length and a hash of the original, so values that differ only there still
/// look different.
pub fn excerpt(text: &str) -> Cow<'_, str> {
    if text.len() <= MAX_TEXT_BYTES && text.split(' ').all(|word| word.len() <= MAX_WORD_BYTES) {
        return text.into();
    }
    let words: Vec<Cow<'_, str>> = text.split(' ').map(|word| cut(word, MAX_WORD_BYTES)).collect();
    cut(&words.join(" "), MAX_TEXT_BYTES).into_owned().into()
}

fn cut(text: &str, max_bytes: usize) -> Cow<'_, str> {
    if text.len() <= max_bytes {
        return text.into();
    }
    let kept = max_bytes / 5;
    let head_end = (0..=kept).rfind(|at| text.is_char_boundary(*at)).unwrap_or(0);
    let tail_start = (text.len() - kept..text.len()).find(|at| text.is_char_boundary(*at)).unwrap_or(text.len());
    // Punctuation after a value belongs to the sentence.
    let value = text.trim_end_matches([',', '.', ':', ';', ')']);
    let hash = Fingerprint::of(&value.as_bytes()) as u16;
    format!("{}…({} bytes, #{hash:04x})…{}", &text[..head_end], value.len(), &text[tail_start..]).into()
}

#[cfg(test)]
mod tests {
    use super::excerpt;

    #[test]
    fn long_values_are_cut_and_the_sentence_around_them_stays() {
        assert_eq!(excerpt("p0 read 4"), "p0 read 4");
        let sentence = |middle: &str| format!("p0 read {0}{middle}{0} too late", "é".repeat(50_000));
        let a = excerpt(&sentence("a")).into_owned();
        let b = excerpt(&sentence("b")).into_owned();
        assert!(a.starts_with("p0 read éé") && a.ends_with("éé too late") && a.contains("200001 bytes"), "{a}");
        assert!(a.len() < 200 && a != b, "{a}\n{b}");
        assert_eq!(excerpt(&a), a);
        assert!(excerpt(&"1 ".repeat(100_000)).len() < 1000);
    }
}
