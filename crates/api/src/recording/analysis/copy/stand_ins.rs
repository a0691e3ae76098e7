//! Replaces the secrets of a recording by other values.
//!
//! A token is replaced word by word, by made-up words of the same form. Its punctuation stays, so each encoding of
//! it still decodes to the same new token, and a replay finds that in the responses as it found the recorded one.

use std::collections::{BTreeMap, BTreeSet};

use base::Seed;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use import::RecordedExchange;
use import::values::of_same_form;
use plan::secret::{Secrets, is_card_number, is_distinctive};

use crate::recording::analysis::request::RecordedRequest;
use crate::recording::analysis::second_user::account_fields;
use crate::recording::analysis::source::{Recording, is_replayed_header};

const MIN_RANDOM_WORD_BYTES: usize = 8;

#[derive(Default)]
pub(super) struct StandIns {
    /// The stand-in of each value, and of each word of a token.
    values: BTreeMap<String, String>,
    /// The values that are no distinctive text, each with a field in which it is a secret. The password `admin`
    /// must not change `/admin/`.
    plain_values: BTreeSet<(String, String)>,
    /// The values that are replaced wherever they stand.
    distinctive: Secrets,
    /// The words of account names. They stay, even if a token has them.
    public_words: BTreeSet<String>,
}

impl StandIns {
    pub fn for_recording(recording: &Recording) -> StandIns {
        let names = Vec::from_iter(recording.steps.iter().flat_map(account_fields));
        let public_words = names.iter().flat_map(|(_, name)| words(name)).map(String::from).collect();
        StandIns { public_words, ..StandIns::default() }
    }

    pub fn add(&mut self, value: &str, fields: &BTreeSet<String>, stand_in: &str) {
        self.values.insert(value.into(), stand_in.into());
        if is_distinctive(value) {
            self.distinctive.add(value, stand_in);
        } else {
            self.plain_values.extend(fields.iter().map(|field| (value.to_string(), field.clone())));
        }
        if is_card_number(value) {
            self.distinctive.add(&value.replace([' ', '-'], ""), stand_in);
        }
    }

    /// Its stand-in has as many characters of each kind, so it meets the same rules for passwords.
    pub fn add_password(&mut self, password: &str, fields: &BTreeSet<String>) {
        let mut characters = Vec::from_iter(password.chars());
        characters.sort_by_key(|it| (!it.is_uppercase(), !it.is_alphabetic(), it.is_numeric()));
        let stand_in = self.made_up(&String::from_iter(characters));
        self.add(password, fields, &stand_in);
    }

    pub fn add_made_up(&mut self, value: &str, fields: &BTreeSet<String>) {
        let stand_in = self.made_up(value);
        self.add(value, fields, &stand_in);
    }

    pub fn has(&self, value: &str) -> bool {
        self.values.contains_key(value)
    }

    pub fn add_token(&mut self, token: &str) {
        let is_secret = |word: &&str| is_random_word(word) && !self.public_words.contains(*word);
        let secret_words = Vec::from_iter(words(token).filter(is_secret));
        if secret_words.is_empty() {
            return self.add_made_up(token, &BTreeSet::new());
        }
        for word in secret_words {
            let stand_in = self.made_up(word);
            self.distinctive.add(word, self.values.entry(word.into()).or_insert(stand_in));
        }
        self.values.insert(token.into(), self.edit_text(token));
    }

    /// A text of the same form. Its letters and digits depend only on how many stand-ins there are.
    fn made_up(&self, text: &str) -> String {
        of_same_form(text, &mut Seed(self.values.len() as u64).derive("stand-in").rng())
    }

    pub fn apply(mut self, files: &mut [Vec<RecordedExchange>]) {
        files.iter_mut().flatten().for_each(|exchange| self.edit_request(exchange));
        // A response may repeat a plain password. If requests still have that word, it also has another meaning.
        for (value, _) in &self.plain_values {
            if !files.iter().flatten().any(|exchange| is_in_request(exchange, value)) {
                self.distinctive.add(value, &self.values[value]);
            }
        }
        for exchange in files.iter_mut().flatten() {
            exchange.response_head = self.edit_text(&exchange.response_head);
            exchange.content = self.edit_text(&exchange.content);
        }
    }

    fn edit_request(&self, exchange: &mut RecordedExchange) {
        exchange.headers.retain(|(name, _)| is_replayed_header(name));
        let xml = str::from_utf8(&exchange.body).ok().filter(|body| body.trim_start().starts_with('<'));
        let xml = xml.map(|body| self.edit_xml(body));
        let recorded = RecordedRequest {
            method: String::new(),
            target: std::mem::take(&mut exchange.target),
            headers: std::mem::take(&mut exchange.headers),
            body: std::mem::take(&mut exchange.body),
        };
        let request = recorded.with_values(&mut |context, text| self.of_field(&context.name, text));
        exchange.target = self.edit_text(&request.target);
        for (name, value) in &request.headers {
            let basic = recorded.basic_credentials().filter(|_| name.eq_ignore_ascii_case("authorization"));
            let value = basic.map_or_else(|| self.edit_text(value), |(user, password)| self.basic(&user, &password));
            exchange.headers.push((name.clone(), value));
        }
        exchange.body = match String::from_utf8(request.body) {
            Ok(text) => xml.unwrap_or_else(|| self.edit_text(&text)).into_bytes(),
            // The stand-in cannot compare it, and nothing can find its secrets.
            Err(_) if exchange.is_outgoing => Vec::new(),
            Err(binary) => binary.into_bytes(),
        };
        for (name, value) in &mut exchange.cookies {
            *value = self.of_field(name, value).unwrap_or_else(|| self.edit_text(value));
        }
    }

    fn of_field(&self, field: &str, value: &str) -> Option<String> {
        let stand_in = self.values.get(value)?;
        let is_secret = is_distinctive(value) || self.plain_values.contains(&(value.into(), field.into()));
        is_secret.then(|| stand_in.clone())
    }

    fn basic(&self, user: &str, password: &str) -> String {
        let password = self.values.get(password).map_or(password, String::as_str);
        format!("Basic {}", BASE64.encode(format!("{}:{password}", self.edit_text(user))))
    }

    fn edit_xml(&self, body: &str) -> String {
        let replace = |body: String, (value, _): &(String, String)| {
            body.replace(&format!(">{value}<"), &format!(">{}<", self.values[value]))
        };
        self.plain_values.iter().fold(self.edit_text(body), replace)
    }

    fn edit_text(&self, text: &str) -> String {
        self.distinctive.redact(text)
    }
}

fn is_in_request(exchange: &RecordedExchange, value: &str) -> bool {
    exchange.target.contains(value) || memchr::memmem::find(&exchange.body, value.as_bytes()).is_some()
}

/// Whether a word is probably no name, and no word of a language.
pub(super) fn is_random_word(word: &str) -> bool {
    let has_digit_or_capital = word.bytes().skip(1).any(|byte| byte.is_ascii_digit() || byte.is_ascii_uppercase());
    word.len() >= MIN_RANDOM_WORD_BYTES && has_digit_or_capital
}

/// The runs of the characters that no encoding escapes.
pub(super) fn words(text: &str) -> impl Iterator<Item = &str> {
    pieces(text).filter(|piece| piece.starts_with(is_word_character))
}

/// The words of a text, and all that is between them. An escape like `%2B` or `\n` belongs to no word.
fn pieces(mut text: &str) -> impl Iterator<Item = &str> {
    std::iter::from_fn(move || {
        let is_hex = |digits: Option<&[u8]>| digits.is_some_and(|it| it.iter().all(u8::is_ascii_hexdigit));
        let length = match text.as_bytes() {
            [b'%', b'2', b'5', rest @ ..] if is_hex(rest.get(..2)) => 5,
            [b'%', rest @ ..] if is_hex(rest.get(..2)) => 3,
            [b'\\', b'u', rest @ ..] if is_hex(rest.get(..4)) => 6,
            [b'\\', b'n' | b'r' | b't', ..] => 2,
            _ if text.starts_with(is_word_character) => text.find(|it| !is_word_character(it)).unwrap_or(text.len()),
            _ => text.chars().next()?.len_utf8(),
        };
        let (piece, rest) = text.split_at(length);
        text = rest;
        Some(piece)
    })
}

pub(super) fn is_word_character(it: char) -> bool {
    it.is_ascii_alphanumeric() || it == '-' || it == '_'
}
