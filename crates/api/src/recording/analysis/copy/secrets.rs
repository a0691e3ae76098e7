//! Finds the secrets of a recording, and decides which of them a replay needs.
//!
//! A replay needs no token that the application issues anew, and no password that the recording itself chooses.
//! In doubt a secret counts as needed: that costs a variable, whereas a wrong stand-in would break the replay.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use base::names::mentions_csrf;
use import::html::hidden_fields;
use import::values::{is_date, is_uuid, may_be_token, percent_decoded};
use plan::secret::{is_distinctive, is_secret_name};
use serde_json::Value;

use super::stand_ins::{is_random_word, is_word_character, words};
use crate::engine::file::recording::{RecordingFile, StepRole};
use crate::engine::judging::answers::ApiResponse;
use crate::recording::analysis::second_user::account_fields;
use crate::recording::analysis::source::{RecordedStep, Recording, password_inputs};

/// From this length on, a random word may be a token although its field has no secret name.
const MIN_UNNAMED_BYTES: usize = 16;
/// The values of a field like `show_password`.
const SWITCH_VALUES: [&str; 6] = ["on", "off", "true", "false", "yes", "no"];
/// The values of OAuth's `token_type_hint`.
const TOKEN_TYPES: [&str; 2] = ["access_token", "refresh_token"];

pub(super) struct RecordedSecret {
    pub value: String,
    /// The fields in which it is a secret.
    pub fields: BTreeSet<String>,
    pub first_field: String,
    /// Where it is first. No other secret has the same text here.
    pub place: String,
    kind: SecretKind,
    /// The index of the first step that sends it as a secret.
    sender: Option<usize>,
}

/// Why a value counts as a secret, from the weakest reason.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum SecretKind {
    /// A request has this random word in a field without a secret name, as in a link from a mail.
    Unnamed,
    /// A cookie without a secret name has this random value.
    Cookie,
    /// A few digits with a secret name, such as a PIN.
    Code,
    Token,
    Password,
}

/// One place that has a secret.
struct Occurrence {
    field: String,
    value: String,
    kind: SecretKind,
}

struct SecretClassifier<'a> {
    recording: &'a Recording,
    learnt: &'a RecordingFile,
    steps: WordSteps,
    chosen: BTreeSet<String>,
}

/// For each word that requests send, the indices of the first steps that have it.
struct WordSteps {
    sent: HashMap<String, usize>,
    received: HashMap<String, usize>,
    /// Only of the steps that each replay sends. It skips a page whose values were as recorded.
    issued: HashMap<String, usize>,
}

impl RecordedSecret {
    pub fn is_password(&self) -> bool {
        self.kind == SecretKind::Password
    }

    /// Whether more than its random form says that it is a secret.
    pub fn is_named(&self) -> bool {
        self.kind != SecretKind::Unnamed
    }
}

/// The values to take out of a recording, each with whether a replay needs it.
pub(super) fn classify(recording: &Recording, learnt: &RecordingFile) -> Vec<(RecordedSecret, bool)> {
    let steps = WordSteps::new(recording, learnt);
    let chosen = chosen_passwords(recording, learnt);
    let classifier = SecretClassifier { recording, learnt, steps, chosen };
    let with_need = |secret: RecordedSecret| classifier.is_needed(&secret).map(|is_needed| (secret, is_needed));
    find(recording).into_iter().filter_map(with_need).collect()
}

impl SecretClassifier<'_> {
    /// `None` if the value is no secret after all.
    fn is_needed(&self, secret: &RecordedSecret) -> Option<bool> {
        let first_sender = self.steps.first_sender(&secret.value);
        let Some(sender) = secret.sender.into_iter().chain(first_sender).min() else { return Some(false) };
        let is_before_sender = |first: &HashMap<String, usize>| {
            let is_earlier = |word: &str| first.get(word).is_some_and(|index| *index < sender);
            words(&secret.value).next().is_some() && words(&secret.value).all(is_earlier)
        };
        let is_received = is_before_sender(&self.steps.received);
        let is_issued = is_before_sender(&self.steps.issued);
        let needs = &self.learnt.step(sender).needs;
        let mut sources = needs.iter().filter_map(|index| self.recording.steps.get(*index));
        match secret.kind {
            SecretKind::Password => {
                let is_generated = sources.any(|it| received(&it.response).iter().any(|it| it.value == secret.value));
                Some(!is_generated && !self.chosen.contains(&secret.value))
            }
            SecretKind::Token => {
                // An export may lack cookies or bodies. A replay then uses the live cookie or hidden field.
                let is_from_cookie = mentions_csrf(&secret.first_field) && !is_received;
                let fields = self.recording.steps[sender].request.body_fields();
                let is_in_form = fields.iter().any(|(_, value)| *value == secret.value);
                let is_from_page = is_in_form && sources.any(|source| source.lacks_content);
                Some(!is_issued && !is_from_cookie && !is_from_page)
            }
            // A code from a response was for one use.
            SecretKind::Code => (!is_received).then_some(true),
            SecretKind::Cookie => (is_issued || first_sender.is_none()).then_some(false),
            // The first replay has taken a value from that response, so this is probably no fixed id.
            SecretKind::Unnamed => needs.contains(self.steps.received.get(&secret.value)?).then_some(false),
        }
    }
}

/// All values that may be secrets, in the order of the recording.
pub(super) fn find(recording: &Recording) -> Vec<RecordedSecret> {
    let inputs = password_inputs(&recording.steps);
    let mut all: Vec<RecordedSecret> = Vec::new();
    let mut indices = HashMap::new();
    for (index, step) in recording.steps.iter().enumerate() {
        let in_request = sent(step, &inputs).into_iter().map(|it| (it, Some(index)));
        let in_response = received(&step.response).into_iter().map(|it| (it, None));
        let mut counts: BTreeMap<String, usize> = BTreeMap::new();
        for (Occurrence { field, value, kind }, sender) in in_request.chain(in_response) {
            let known = *indices.entry(value.clone()).or_insert(all.len());
            if known == all.len() {
                let count = counts.entry(field.clone()).and_modify(|count| *count += 1).or_insert(1);
                let number = if *count > 1 { format!(" number {count}") } else { String::new() };
                let place = format!("`{field}`{number} of step {}", step.name);
                all.push(RecordedSecret {
                    value,
                    fields: BTreeSet::new(),
                    first_field: field.clone(),
                    place,
                    kind,
                    sender,
                });
            }
            let secret = &mut all[known];
            secret.fields.insert(field);
            secret.kind = secret.kind.max(kind);
            secret.sender = secret.sender.or(sender);
        }
    }
    all
}

fn sent(step: &RecordedStep, password_inputs: &BTreeSet<String>) -> Vec<Occurrence> {
    let mut all = Vec::new();
    let mut add =
        |field: &str, value: &str, kind| all.push(Occurrence { field: field.into(), value: value.into(), kind });
    let basic = step.request.basic_credentials();
    for secret in step.request.secrets(password_inputs) {
        let is_switch = secret.value.len() < 2 || SWITCH_VALUES.contains(&secret.value.as_str());
        if secret.is_password && !is_switch && !base::names::is_id(&secret.field) {
            add(&secret.field, &secret.value, SecretKind::Password);
        } else if secret.field.eq_ignore_ascii_case("authorization") {
            let token = secret.value.split(' ').next_back().filter(|token| basic.is_none() && is_distinctive(token));
            token.into_iter().for_each(|token| add("token", token, SecretKind::Token));
        } else if is_distinctive(&secret.value) && !TOKEN_TYPES.contains(&secret.value.as_str()) {
            add(&secret.field, &secret.value, SecretKind::Token);
        }
    }
    // Many APIs take a key as the user.
    if let Some((key, _)) = basic.filter(|(user, password)| password.len() < 2 && is_distinctive(user)) {
        add("key", &key, SecretKind::Token);
    }
    for (context, value) in step.request.values() {
        let is_code = (3..=11).contains(&value.len()) && value.bytes().all(|byte| byte.is_ascii_digit());
        if is_code && context.is_secret() && !context.is_id {
            add(&context.name, &value, SecretKind::Code);
        } else if is_unnamed_token(&value) && !is_uuid(&value) && value.chars().all(is_word_character) {
            add(&context.name, &value, SecretKind::Unnamed);
        }
        json_web_tokens(&value).for_each(|token| add("token", token, SecretKind::Token));
    }
    all.extend(step.own_cookies.iter().filter_map(|(name, value)| cookie(name, value)));
    all
}

fn received(response: &ApiResponse) -> Vec<Occurrence> {
    let mut named = Vec::new();
    add_strings("", &response.json, &mut named);
    for (name, values) in hidden_fields(&response.text) {
        named.extend(values.into_iter().map(|value| (name.clone(), value)));
    }
    let headers = response.head.lines().filter_map(|line| line.split_once(": "));
    let headers = headers.filter(|(name, _)| !name.eq_ignore_ascii_case("set-cookie"));
    named.extend(headers.map(|(name, value)| (name.into(), value.rsplit(' ').next().unwrap_or(value).into())));
    for text in [&response.head, &response.text] {
        named.extend(json_web_tokens(text).map(|token| ("token".into(), token.into())));
        // As in a link with `?token=`, or in a script.
        let after_names = words(text).zip(words(text).skip(1)).filter(|(_, word)| is_unnamed_token(word));
        named.extend(after_names.map(|(name, word)| (name.into(), word.into())));
    }
    named.retain(|(name, value)| {
        may_be_token(value) && is_distinctive(value) && !is_date(value) && is_secret_name(name)
    });
    let tokens = named.into_iter().map(|(field, value)| Occurrence { field, value, kind: SecretKind::Token });
    response.cookies().filter_map(|(name, value)| cookie(name.trim(), value)).chain(tokens).collect()
}

fn cookie(name: &str, value: &str) -> Option<Occurrence> {
    let value = percent_decoded(value.trim_matches('"'));
    let kind = if is_secret_name(name) && is_distinctive(&value) {
        SecretKind::Token
    } else if words(&value).any(is_unnamed_token) {
        SecretKind::Cookie
    } else {
        return None;
    };
    Some(Occurrence { field: name.into(), value, kind })
}

/// Adds each string of a JSON value, with the name of its field.
fn add_strings(name: &str, json: &Value, all: &mut Vec<(String, String)>) {
    match json {
        Value::Object(fields) => fields.iter().for_each(|(name, value)| add_strings(name, value, all)),
        Value::Array(items) => items.iter().for_each(|item| add_strings(name, item, all)),
        Value::String(text) => all.push((name.into(), text.clone())),
        _ => {}
    }
}

fn json_web_tokens(text: &str) -> impl Iterator<Item = &str> {
    let candidates = text.split(|it| !is_word_character(it) && it != '.');
    let candidates = candidates.filter_map(|word| Some(word[word.find("eyJ")?..].trim_end_matches('.')));
    candidates.filter(|token| token.split('.').filter(|part| is_random_word(part)).count() >= 3)
}

fn is_unnamed_token(word: &str) -> bool {
    let digits = word.bytes().filter(u8::is_ascii_digit).count();
    let capitals = word.bytes().filter(u8::is_ascii_uppercase).count();
    word.len() >= MIN_UNNAMED_BYTES && (digits + capitals) * 4 >= word.len() && !is_date(word)
}

/// The passwords of the accounts that the recording creates, and the new ones of those whose password it changes.
fn chosen_passwords(recording: &Recording, learnt: &RecordingFile) -> BTreeSet<String> {
    let inputs = password_inputs(&recording.steps);
    let mut created = BTreeSet::new();
    let mut chosen = BTreeSet::new();
    let mut changed = BTreeSet::new();
    let mut of_existing = BTreeSet::new();
    let mut earlier = BTreeSet::new();
    for (index, step) in recording.steps.iter().enumerate() {
        let fields = account_fields(step);
        // A login may also insert a row with the name.
        if !step.is_named_like(&["login", "signin", "session", "token"]) {
            let new = fields.iter().filter(|(field, _)| learnt.step(index).renames.contains(field));
            created.extend(new.map(|(_, name)| name.to_lowercase()));
        }
        let basic_user = step.request.basic_credentials().map(|(user, _)| user);
        let names = Vec::from_iter(fields.into_iter().map(|(_, name)| name).chain(basic_user));
        let passwords = sent(step, &inputs).into_iter().filter(|it| it.kind == SecretKind::Password);
        let passwords = BTreeSet::from_iter(passwords.map(|it| it.value));
        if names.iter().any(|name| created.contains(&name.to_lowercase())) {
            // One of two passwords may be that of the site.
            chosen.extend(passwords.first().filter(|_| passwords.len() == 1).cloned());
        } else if names.is_empty() && !passwords.is_disjoint(&earlier) {
            changed.extend(passwords.difference(&earlier).cloned());
        } else if !names.is_empty() || created.is_empty() {
            of_existing.extend(passwords.difference(&changed).cloned());
        }
        earlier.extend(passwords);
    }
    &(&chosen | &changed) - &of_existing
}

impl WordSteps {
    fn new(recording: &Recording, learnt: &RecordingFile) -> WordSteps {
        let mut steps = WordSteps { sent: HashMap::new(), received: HashMap::new(), issued: HashMap::new() };
        for (index, step) in recording.steps.iter().enumerate() {
            for (_, value) in step.request.values() {
                words(&value).for_each(|word| _ = steps.sent.entry(word.into()).or_insert(index));
            }
        }
        let cookies = recording.steps.iter().flat_map(|step| &step.own_cookies);
        let of_cookies = BTreeSet::from_iter(cookies.flat_map(|(_, value)| words(value)));
        for (index, RecordedStep { response, .. }) in recording.steps.iter().enumerate() {
            let all = words(&response.head).chain(words(&response.text));
            for word in all.filter(|word| steps.sent.contains_key(*word) || of_cookies.contains(word)) {
                steps.received.entry(word.into()).or_insert(index);
                if learnt.step(index).role != StepRole::Page {
                    steps.issued.entry(word.into()).or_insert(index);
                }
            }
        }
        steps
    }

    /// The first step that sends a distinctive value in any field, not counting cookies.
    fn first_sender(&self, value: &str) -> Option<usize> {
        let longest = words(value).max_by_key(|word| word.len()).filter(|word| is_distinctive(word))?;
        self.sent.get(longest).copied()
    }
}
