//! Finds the known name that a misspelt one resembles, for "did you mean" hints.

/// Longer names are not compared letter by letter.
const MAX_NAME_BYTES: usize = 200;

/// The candidate that was probably meant, if one is near enough: at most a third of the letters
/// wrong or swapped, or one is the start of the other.
pub fn nearest<'a>(name: &str, candidates: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let lowered = name.to_lowercase();
    // The distance costs the product of the lengths.
    let distance = |candidate: &str| {
        if lowered.len().max(candidate.len()) > MAX_NAME_BYTES {
            usize::MAX
        } else {
            strsim::damerau_levenshtein(&lowered, &candidate.to_lowercase())
        }
    };
    candidates
        .into_iter()
        .filter(|candidate| *candidate != name)
        .filter(|candidate| {
            is_either_prefix(&lowered, candidate) || distance(candidate) <= tolerance(&lowered, candidate)
        })
        .min_by_key(|candidate| distance(candidate))
}

/// The hint that names the [`nearest`] candidate, if there is one.
pub fn did_you_mean<'a>(name: &str, candidates: impl IntoIterator<Item = &'a str>) -> Option<String> {
    nearest(name, candidates).map(|near| format!("did you mean `{near}`?"))
}

fn tolerance(name: &str, candidate: &str) -> usize {
    let letters = name.chars().count().max(candidate.chars().count());
    (letters / 3).max(usize::from(letters > 1))
}

fn is_either_prefix(name: &str, candidate: &str) -> bool {
    name.len().min(candidate.len()) >= 3 && (candidate.starts_with(name) || name.starts_with(candidate))
}

/// `` `a`, `b` and `c` ``
pub(crate) fn quoted_list<'a>(names: impl IntoIterator<Item = &'a str>) -> String {
    let quoted: Vec<String> = names.into_iter().map(|name| format!("`{name}`")).collect();
    if quoted.is_empty() { "nothing".to_owned() } else { base::text::listed(quoted) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slip_of_the_finger_is_recognised_and_another_word_is_not() {
        let names = ["rate", "profile", "processes", "think"];
        assert_eq!(nearest("rat", names), Some("rate"));
        assert_eq!(nearest("raet", names), Some("rate"));
        assert_eq!(nearest("process", names), Some("processes"));
        assert_eq!(nearest("Profile", names), Some("profile"));
        assert_eq!(nearest("timeout", names), None);
        assert_eq!(nearest("", names), None);
        assert_eq!(nearest("x", ["y"]), None);
    }
}
