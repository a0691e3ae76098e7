//! Splits names into words, and looks them up in lists.

/// The lower-case words of a name. Digits and punctuation separate them, so `web-2` is `web`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Words(Vec<String>);

impl Words {
    /// Splits a text.
    pub fn new(text: &str) -> Words {
        let words = text.split(|c: char| !c.is_ascii_alphabetic()).filter(|word| !word.is_empty());
        Words(words.map(str::to_lowercase).collect())
    }

    /// Whether the text had no letters.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether one of the words [is in](is_in) the list.
    pub fn any_in(&self, list: &str) -> bool {
        self.0.iter().any(|word| is_in(list, word))
    }

    /// False if there is no word.
    pub fn all_in(&self, list: &str) -> bool {
        !self.is_empty() && self.0.iter().all(|word| is_in(list, word))
    }

    /// The last word says what a thing is: `admin-api` is an API, and `api-admin` an admin page.
    pub fn last_in(&self, list: &str) -> bool {
        self.0.last().is_some_and(|word| is_in(list, word))
    }

    /// The words that are not in the list.
    pub fn without(&self, list: &str) -> Words {
        Words(self.0.iter().filter(|word| !is_in(list, word)).cloned().collect())
    }
}

/// Spaces separate the entries of a list. An entry may begin or end with `*`.
pub fn is_in(list: &str, word: &str) -> bool {
    list.split_whitespace().any(|entry| match entry.split_once('*') {
        Some((start, end)) => word.starts_with(start) && word.ends_with(end),
        None => word == entry,
    })
}
