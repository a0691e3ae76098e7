//! The second user: a copy of each account that the recording creates, and of each guest.

use std::collections::{BTreeMap, BTreeSet};

use import::values::{Reference, TypedValue, ValueContext, is_account, is_variable, names_account};

use super::browsers::access_token;
use super::source::{RecordedStep, Recording};
use crate::engine::file::recording::{RecordingFile, StepRole};
use crate::engine::text::renamed;

/// A value that the second user types otherwise.
#[derive(Clone)]
pub(crate) struct OwnValue {
    pub typed: TypedValue,
    /// What the second user types instead.
    pub text: String,
    pub step: usize,
}

/// What the first replay has shown about the users.
#[derive(Default)]
pub(crate) struct UserEvidence {
    /// The steps that got a cookie for a password.
    pub logins: BTreeSet<usize>,
    /// Those in which somebody who was logged in so has created an account.
    pub invitations: BTreeSet<usize>,
    /// For each step, the writes that have created the objects whose ids it sends.
    pub creators: Vec<BTreeSet<usize>>,
}

/// Whose a step is.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Owner {
    Nobody,
    /// An account that was there before the recording.
    Existing,
    /// A new account, or a guest.
    Copied,
}

/// The names and values of the fields that may identify an account.
pub(crate) fn account_fields(step: &RecordedStep) -> Vec<(String, String)> {
    let mut fields = step.request.values();
    fields.retain(|(context, value)| is_account(context, value));
    fields.into_iter().map(|(context, value)| (context.name, value)).collect()
}

/// Whether a step has a name and one password, as a login does. A password alone confirms another write.
pub(crate) fn has_only_credentials(step: &RecordedStep) -> bool {
    let passwords = || step.request.body_fields().iter().filter(|(context, _)| context.is_password()).count();
    step.has_password && passwords() <= 1 && !account_fields(step).is_empty()
}

/// The names of the second user's accounts, and its own value for whatever must be unique.
pub(crate) fn own_values(recording: &Recording, file: &RecordingFile) -> Vec<OwnValue> {
    let mut all = Vec::new();
    for (&index, learnt) in file.steps.iter().filter(|(_, learnt)| learnt.is_sent_twice() && !learnt.unique.is_empty())
    {
        all.extend(invented_values(recording, index, &learnt.unique));
    }
    all.extend(account_names(recording, file));
    all
}

/// The values in these fields of a step that its user has made up.
pub(crate) fn invented_values(recording: &Recording, step: usize, fields: &[String]) -> Vec<OwnValue> {
    let mut values = recording.steps[step].request.values();
    values.retain(|(context, value)| fields.contains(&context.name) && recording.inventor_of(value).is_some());
    let target = &recording.steps[step].request.target;
    let own = |field: &str, recorded: &str| OwnValue {
        typed: TypedValue::new(recorded, field, target, true),
        text: varied(recorded),
        step,
    };
    values.iter().map(|(context, value)| own(&context.name, value)).collect()
}

fn account_names(recording: &Recording, file: &RecordingFile) -> Vec<OwnValue> {
    let mut all = Vec::new();
    for (&step, learnt) in file.steps.iter().filter(|(_, learnt)| !learnt.renames.is_empty()) {
        let fields = account_fields(&recording.steps[step]).into_iter();
        for (field, recorded) in fields.filter(|(name, _)| learnt.renames.contains(name)) {
            let is_invented = recording.inventor_of(&recorded) == Some(step) && !names_account(&recorded);
            let typed = TypedValue::new(&recorded, &field, &recording.steps[step].request.target, is_invented);
            all.push(OwnValue { typed: typed.for_account(), text: renamed(&recorded), step });
        }
    }
    all
}

/// Another value of the same form. A number or a UUID keeps its length, and stays clear of the next few.
fn varied(value: &str) -> String {
    let alphabets = ["0123456789", "abcdef", "ABCDEF", "ghjkmnpqrstvwxyz", "GHJKMNPQRSTVWXYZ"];
    let opposite =
        |letter: char| alphabets.iter().find_map(|it| it.chars().cycle().nth(it.find(letter)? + it.len() / 2));
    match value.char_indices().rev().find_map(|(index, letter)| Some((index, opposite(letter)?))) {
        Some((index, letter)) if is_variable(value) && !value.contains('@') => {
            format!("{}{letter}{}", &value[..index], &value[index + 1..])
        }
        _ => renamed(value),
    }
}

/// One of 16 further values of the same form. A number or a UUID gets other last digits.
pub(crate) fn numbered(value: &str, number: usize) -> String {
    let is_generated = value.chars().all(|it| it.is_ascii_hexdigit() || it == '-') && is_variable(value);
    if is_generated && value.len() > 2 {
        return format!("{}{number:02}", &value[..value.len() - 2]);
    }
    let (name, domain) = value.split_at(value.find('@').unwrap_or(value.len()));
    format!("{name}{}{domain}", char::from(b'c' + (number % 16) as u8))
}

/// Marks the steps that the second user repeats, and those that others repeat for it.
pub(crate) fn assign_steps(recording: &Recording, file: &mut RecordingFile, evidence: &UserEvidence) {
    let accounts =
        BTreeMap::from_iter(account_names(recording, file).into_iter().map(|it| (it.typed.text.clone(), it.typed)));
    let names = BTreeSet::from_iter(accounts.keys().cloned());
    let is_name = |(context, value): &(ValueContext, String)| {
        accounts.get(value).is_some_and(|name| name.reference_at(context) != Reference::Unrelated)
    };
    let mut owners = account_owners(recording, file, evidence, &names);
    add_guests(&mut owners, file, evidence);
    let Some(last) = owners.iter().rposition(|owner| *owner == Owner::Copied) else { return };
    for (index, step) in recording.steps.iter().enumerate().take(last + 1) {
        let has_name = || step.request.values().iter().any(is_name);
        let has_own_id = evidence.creators[index].iter().any(|creator| file.step(*creator).is_sent_twice());
        if owners[index] == Owner::Copied {
            file.step_mut(index).is_repeated = true;
        } else if !step.is_read && (has_own_id || has_name()) {
            file.step_mut(index).is_for_second_user = true;
        }
    }
    // Its values come from the same reads, such as that of a mail.
    for index in (0..=last).rev() {
        if file.step(index).is_sent_twice() {
            for source in file.step(index).needs.clone() {
                if recording.steps[source].is_read && owners[source] == Owner::Nobody {
                    file.step_mut(source).is_for_second_user = true;
                }
            }
        }
    }
}

/// By the login behind each step. One with cookies and no login is a guest's.
fn account_owners(
    Recording { steps, .. }: &Recording,
    file: &RecordingFile,
    evidence: &UserEvidence,
    names: &BTreeSet<String>,
) -> Vec<Owner> {
    let of_login = |index: usize| {
        let is_new = account_fields(&steps[index]).iter().any(|(_, value)| names.contains(value));
        if is_new { Owner::Copied } else { Owner::Existing }
    };
    let with_cookies = steps.iter().filter(|it| it.response.cookies().next().is_some());
    let with_cookies = BTreeSet::from_iter(with_cookies.map(|step| step.user));
    // The owner of each user's latest login, and at first that of the next.
    let mut by_cookie = BTreeMap::from_iter(evidence.logins.iter().rev().map(|it| (steps[*it].user, of_login(*it))));
    let mut owners: Vec<Owner> = Vec::new();
    for (index, step) in steps.iter().enumerate() {
        if evidence.logins.contains(&index) {
            by_cookie.insert(step.user, of_login(index));
        }
        let needs = &file.step(index).needs;
        let by_token = token_source(steps, index, needs).map(|source| owners[source]);
        let has_token = step.bearer_token().is_some() || file.step(index).needs_authorization;
        let is_for_other = evidence.invitations.contains(&index) || (has_token && !file.step(index).renames.is_empty());
        let names_login = step.has_password && (has_only_credentials(step) || of_login(index) == Owner::Copied);
        owners.push(match by_cookie.get(&step.user).copied().or(by_token) {
            _ if names_login && !is_for_other && (!has_token || of_login(index) == Owner::Copied) => of_login(index),
            Some(owner) => owner,
            None if has_token => Owner::Existing,
            None if with_cookies.contains(&step.user) => Owner::Copied,
            None => needs.iter().map(|source| owners[*source]).find(|it| *it == Owner::Copied).unwrap_or(Owner::Nobody),
        });
    }
    owners
}

/// Of the steps that another needs, the login or the refresh whose token it sends.
pub(crate) fn token_source(steps: &[RecordedStep], index: usize, needs: &[usize]) -> Option<usize> {
    let has_handed_out = |source: &usize| {
        let response = &steps[*source].response;
        steps[index].bearer_token().is_some_and(|token| response.text.contains(token) || response.head.contains(token))
    };
    let is_login = |source: &usize| steps[*source].has_password || access_token(&steps[*source].response).is_some();
    let mut earlier = needs.iter().copied().filter(|source| *source < index);
    earlier.clone().rfind(has_handed_out).or_else(|| earlier.rfind(is_login))
}

/// Somebody who has nothing but the id of their own cart is a guest too.
fn add_guests(owners: &mut [Owner], file: &RecordingFile, evidence: &UserEvidence) {
    for (index, creators) in evidence.creators.iter().enumerate() {
        let is_write = file.step(index).role == StepRole::Write;
        if owners[index] != Owner::Nobody {
            continue;
        }
        for &creator in creators {
            if owners[creator] == Owner::Nobody && is_write {
                owners[creator] = Owner::Copied;
            }
        }
        if creators.iter().any(|creator| owners[*creator] == Owner::Copied) {
            owners[index] = Owner::Copied;
        }
    }
}
