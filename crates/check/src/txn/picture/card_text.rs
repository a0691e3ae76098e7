//! Fits the text of an operation into its card.
//!
//! The tests of `assize-check` include this file, so that this crate is not optimised a second time
//! for one test.

const MAX_CARD_CHARS: usize = 25;

/// Shortens a micro-operation to fit a card. A list keeps its last elements; other text loses its
/// middle.
pub(super) fn shorten(text: &str) -> String {
    let chars: Vec<char> = text.chars().collect();
    if chars.len() <= MAX_CARD_CHARS {
        return text.to_string();
    }
    let (front, list) = text.split_once('[').unwrap_or((text, ""));
    let ends = list.match_indices(' ').map(|(at, _)| format!("{front}[…{}", &list[at..]));
    if let Some(short) = ends.into_iter().find(|short| short.chars().count() <= MAX_CARD_CHARS) {
        return short;
    }
    let front = chars[..MAX_CARD_CHARS - 11].iter();
    let back = chars[chars.len() - 9..].iter();
    front.chain(&[' ', '…']).chain(back).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_operations_are_shortened_to_fit_a_card() {
        for (text, short) in [
            ("read x [1 2]", "read x [1 2]"),
            ("read 19 [2434 2818 3201 (4 more) 6594 8321 9538]", "read 19 [… 8321 9538]"),
            ("read a-key-with-a-long-name [1 2 3]", "read a-key-wit …e [1 2 3]"),
        ] {
            assert_eq!(shorten(text), short);
            assert!(short.chars().count() <= MAX_CARD_CHARS);
        }
    }
}
