//! The second user: a copy of each account that the recording creates, and of each guest.

use std::collections::{BTreeMap, BTreeSet};

use super::source::{RecordedStep, Recording};
use crate::file::recording::RecordingFile;

const ACCOUNT_WORDS: &[&str] =
    &["account", "handle", "identifier", "log", "login", "name", "nick", "nickname", "user", "username"];
const MIN_NAME_BYTES: usize = 2;

pub(super) fn names_account(field: &str) -> bool {
    openapi::words(field).last().is_some_and(|word| ACCOUNT_WORDS.contains(&word.as_str()))
}

/// The names and values of the fields that may identify an account.
pub(crate) fn account_fields(step: &RecordedStep) -> Vec<(String, String)> {
    let mut fields = step.request.values();
    fields.retain(|(context, value)| {
        let is_field = !context.name.is_empty() && !context.name.contains('/') && !context.is_secret();
        let is_name = names_account(&context.name) && value.contains(char::is_alphabetic);
        is_field && value.len() >= MIN_NAME_BYTES && (is_name || (value.contains('@') && !value.contains(' ')))
    });
    fields.into_iter().map(|(context, value)| (context.name, value)).collect()
}

/// Whether a step has a name and one password, as a login does. A password alone confirms another write.
pub(crate) fn has_only_credentials(step: &RecordedStep) -> bool {
    let passwords = || step.request.body_fields().iter().filter(|(context, _)| context.is_password()).count();
    step.has_password && passwords() <= 1 && !account_fields(step).is_empty()
}

/// Each recorded value that the second user types otherwise, with the index of its sign-up.
pub(crate) fn renamed_values(recording: &Recording, file: &RecordingFile) -> BTreeMap<String, usize> {
    let mut all = BTreeMap::new();
    for (index, learnt) in file.steps.iter().filter(|(_, learnt)| !learnt.renames.is_empty()) {
        let fields = account_fields(&recording.steps[*index]).into_iter();
        all.extend(fields.filter(|(name, _)| learnt.renames.contains(name)).map(|(_, value)| (value, *index)));
    }
    all
}

/// The steps that the second user repeats. `logins` are the steps that got a cookie for a password.
pub(crate) fn repeated_steps(recording: &Recording, file: &RecordingFile, logins: &BTreeSet<usize>) -> Vec<usize> {
    let steps = &recording.steps;
    let renamed = renamed_values(recording, file);
    let names_new_account = |index: &usize| {
        steps[*index].has_password && account_fields(&steps[*index]).iter().any(|(_, it)| renamed.contains_key(it))
    };
    let of_new_accounts = BTreeSet::from_iter((0..steps.len()).filter(names_new_account));
    let with_cookies = steps.iter().filter(|it| it.response.cookies().next().is_some());
    let with_cookies = BTreeSet::from_iter(with_cookies.map(|step| step.user));
    let is_repeated = |index: &usize| {
        let step = &steps[*index];
        let of_user = |login: &&usize| steps[**login].user == step.user;
        let by_token = file.step(*index).needs.iter().rfind(|source| steps[**source].has_password);
        let by_cookie = logins.range(..=index).rfind(of_user).or(logins.range(index..).find(of_user));
        match by_cookie.or(by_token) {
            _ if of_new_accounts.contains(index) => true,
            Some(login) => of_new_accounts.contains(login),
            None => with_cookies.contains(&step.user) && step.request.header("authorization").is_none(),
        }
    };
    (0..steps.len()).filter(is_repeated).collect()
}
