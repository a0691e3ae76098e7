//! Redacts secrets, so that they appear in nothing that assize writes.
//!
//! What assize composes itself (recorded requests, the stored plan) is redacted by origin: the
//! value is never put in. Text from elsewhere, such as an error page or the end of a node's log, may
//! quote a secret, and is searched for the known ones.
//!
//! - Reading a plan [`register`]s its secrets for the whole process, and clients add the tokens of
//!   responses with [`register_token`].
//! - Files pass through [`redact_file`], and terminal output through [`redact_output`].
//! - [`redact`] is for text that is about to be cut, recorded in the history, or put into a sentence.
//!   [`redact_response`] also redacts the fields with secret names, whose values nobody has registered.
//! - `names` decides which names are secret, `random` which words are random, and `variables` what is
//!   secret in a variable.

use std::collections::BTreeMap;
use std::fmt;

use serde_json::Value;

use crate::escape::Escape;

mod candidates;
mod decode;
pub(crate) mod fields;
mod index;
pub(crate) mod names;
mod output;
mod random;
mod registry;
mod search;
pub(crate) mod variables;

pub use fields::{is_secret_field, redact_fields, redact_response, register_fields, replace_fields};
use index::{MIN_BYTES, MIN_BYTES_INSIDE_WORD, SecretIndex};
pub use names::{is_secret_name, names_credential};
pub use output::{printable_excerpt, redact_file, redact_output, write_file};
pub use random::random_words;
pub use registry::{
    any_declared, any_registered, credentials_in, hidden_credentials, redact, register, register_token,
    register_undeclared, take_new_tokens,
};
use search::SecretSearch;

/// Stands for a secret that has no placeholder.
pub const REDACTED: &str = "[redacted]";

/// Whether a parameter of a URL's query holds a secret. A short or plain `key` is that of a store.
pub fn is_secret_parameter(name: &str, value: &str) -> bool {
    const MIN_KEY_BYTES: usize = 12;
    let lower = name.to_lowercase();
    let may_be_key = ["key", "sig", "signature", "appid"].iter().any(|end| lower.ends_with(end));
    let is_key = may_be_key && !lower.contains("idempotency") && value.len() >= MIN_KEY_BYTES;
    is_secret_name(name) || (is_key && !value.contains(['{', ' '])) || is_card_number(value)
}

/// Whether a value is the number of a payment card, by its first digit, its length and its check digit.
/// It may be written in groups.
pub fn is_card_number(value: &str) -> bool {
    let digits: Option<Vec<u32>> = value.chars().filter(|c| !" -".contains(*c)).map(|c| c.to_digit(10)).collect();
    let Some(digits @ [2..=6, ..]) = digits.as_deref() else { return false };
    // Luhn's formula doubles every second digit from the right, and adds up the digits of the results.
    let weighted = digits.iter().rev().zip([1, 2].iter().cycle()).map(|(digit, weight)| digit * weight);
    (13..=19).contains(&digits.len()) && weighted.map(|it| it / 10 + it % 10).sum::<u32>() % 10 == 0
}

/// Whether a value is unlikely to occur by chance, as a word, a number, an address or a path.
pub fn is_distinctive(value: &str) -> bool {
    const MIN_WORD_BYTES: usize = 12;
    let has_letter = value.contains(char::is_alphabetic);
    let is_word = value.chars().all(|c| c.is_ascii_alphabetic() || " -_./".contains(c));
    let min_bytes = if has_letter && !is_word { MIN_BYTES_INSIDE_WORD } else { MIN_WORD_BYTES };
    value.len() >= min_bytes && !value.starts_with('/')
}

/// A name for a secret value that is equal for equal values, and from which the value cannot be
/// computed without `key`.
pub fn pseudonym(key: &str, value: &str) -> String {
    let key = ring::hmac::Key::new(ring::hmac::HMAC_SHA256, key.as_bytes());
    let tag = ring::hmac::sign(&key, value.as_bytes());
    format!("secret-{}", hex::encode(&tag.as_ref()[..10]))
}

/// Secret values, each with the text that replaces it.
#[derive(Clone, Default)]
pub struct Secrets {
    index: SecretIndex,
    /// The variables that stand for credentials in stored plans, with their values.
    pub(crate) credentials: BTreeMap<String, String>,
}

impl fmt::Debug for Secrets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Secrets({})", self.index.len())
    }
}

impl Secrets {
    /// Adds a value, in every spelling that it can have in a request.
    pub fn add(&mut self, value: &str, replacement: &str) {
        for spelling in spellings(value) {
            self.index.insert_new(spelling.as_bytes(), replacement.into());
        }
    }

    /// Adds a value that may be a list, in JSON or with separators, and each of its items.
    pub fn add_with_items(&mut self, value: &str, replacement: &str) {
        self.add(value, replacement);
        items(value).iter().for_each(|item| self.add(item, REDACTED));
    }

    /// Adds what looks like a secret in a variable that no plan has declared as one: its value if it has
    /// a secret name, the password of a URL in it, and its long random words. Words that `public` spells
    /// out, such as a service's name, are none.
    pub fn add_variable(&mut self, name: &str, value: &str, public: &str) {
        for span in variables::secrets_in(name, value, public) {
            self.add_with_items(&value[span], REDACTED);
        }
    }

    /// The same for variables that belong together. A word that one of them shows to be a hash or a
    /// part of a path is public in the others too.
    pub fn add_variables(&mut self, all: &[(String, String)], public: &str) {
        let readable = all.iter().flat_map(|(name, value)| variables::readable_words(name, value));
        let public = Vec::from_iter(readable.chain([public])).join("\n");
        all.iter().for_each(|(name, value)| self.add_variable(name, value, &public));
    }

    /// Replaces the secrets in `text`, including one that is truncated by `...`.
    pub fn redact(&self, text: &str) -> String {
        SecretSearch::REQUEST.redact(&self.index, text)
    }
}

/// The password in a URL like `postgres://shop:PASSWORD@db`.
pub fn password_in_url(url: &str) -> Option<&str> {
    let authority = url.split_once("://")?.1.split(['/', ' ']).next()?;
    Some(authority.rsplit_once('@')?.0.split_once(':')?.1)
}

/// The value, and those of its spellings that decoding does not undo.
fn spellings(value: &str) -> Vec<String> {
    let value = value.trim();
    if value.len() < MIN_BYTES {
        return Vec::new();
    }
    let mut all = vec![value.to_string()];
    if value.bytes().any(|byte| byte <= b' ') {
        all.extend([Escape::Header.apply(value), value.replace(' ', "+")]);
        // Logs are redacted line by line. The frame of a PEM block is no secret.
        let lines = value.lines().map(str::trim).filter(|line| line.len() >= 16 && !line.starts_with("-----"));
        all.extend(lines.map(String::from));
    }
    all
}

/// The parts of a secret that a program may use by themselves.
fn items(value: &str) -> Vec<String> {
    // A data file may have a million passwords, which seldom have parts.
    if value.bytes().all(|byte| byte.is_ascii_alphanumeric()) {
        return Vec::new();
    }
    if value.trim_start().starts_with(['[', '{'])
        && let Ok(json) = serde_json::from_str(value)
    {
        return json_items(&json, true);
    }
    let parts = value.split([',', ';', ' ', '\n', '"']).filter(|part| is_distinctive(part) && !part.contains("-----"));
    let mut items = Vec::new();
    for part in parts.chain(password_in_url(value).filter(|password| is_distinctive(password))) {
        items.push(part.to_string());
        // A server decodes its cookies, and the password of a URL.
        items.push(percent_encoding::percent_decode_str(part).decode_utf8_lossy().into_owned());
    }
    items.retain(|item| item != value);
    items
}

/// All items of a list. An object also has fields like `"role": "admin"`, which are left out.
fn json_items(json: &Value, is_secret: bool) -> Vec<String> {
    match json {
        Value::Array(items) => items.iter().flat_map(|item| json_items(item, is_secret)).collect(),
        Value::Object(fields) => {
            let holds_secret = |name: &str| is_secret_name(name) && !name.to_lowercase().ends_with("type");
            fields.iter().flat_map(|(name, value)| json_items(value, holds_secret(name))).collect()
        }
        Value::String(text) if is_secret || is_distinctive(text) => vec![text.clone()],
        Value::Number(number) if is_secret => vec![number.to_string()],
        _ => Vec::new(),
    }
}

#[cfg(test)]
mod tests;
