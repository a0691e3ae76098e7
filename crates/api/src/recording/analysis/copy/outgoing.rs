//! Finds the random words of outgoing calls that did not come from the visit. Any of them may be a secret, such as
//! the end of a webhook's URL or a link in a response.

use std::collections::{BTreeMap, BTreeSet};

use import::values::{maskable_words, masked_word};

use crate::recording::analysis::source::{RecordedStep, Recording};

/// Those words, each with the one that replaces it.
pub(super) fn made_up_words(recording: &Recording) -> BTreeMap<String, String> {
    if recording.outgoing.is_empty() {
        return BTreeMap::new();
    }
    let of_visit = words_in(&recording.steps, request_texts);
    let of_calls = &words_in(&recording.outgoing, request_texts) | &words_in(&recording.outgoing, response_texts);
    let mut made_up = BTreeMap::from_iter(of_calls.difference(&of_visit).map(|word| (word.clone(), masked_word(word))));
    // The recorder has masked such a word in the call, but a page may still show the real one.
    for word in words_in(&recording.steps, response_texts).difference(&of_visit) {
        if let Some(replacement) = made_up.get(&masked_word(word)).cloned() {
            made_up.insert(word.clone(), replacement);
        }
    }
    made_up
}

fn words_in(steps: &[RecordedStep], texts: fn(&RecordedStep) -> Vec<String>) -> BTreeSet<String> {
    let mut words = BTreeSet::new();
    for text in steps.iter().flat_map(texts) {
        words.extend(maskable_words(&text).into_iter().map(String::from));
    }
    words
}

fn request_texts(step: &RecordedStep) -> Vec<String> {
    let request = &step.request;
    let headers = request.headers.iter().filter(|(name, _)| name != "Host").chain(&step.own_cookies);
    let values = headers.map(|(_, value)| value.clone());
    values.chain([request.target.clone(), String::from_utf8_lossy(&request.body).into_owned()]).collect()
}

fn response_texts(step: &RecordedStep) -> Vec<String> {
    vec![step.response.head.clone(), step.response.text.clone()]
}
