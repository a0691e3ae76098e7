//! The values that a user or a script has made up, such as the name of an account.
//!
//! A replay by another user sends other values in their place. But an equal word may also be a part of a route or one
//! of a few choices: an account named `seller` has nothing to do with `/seller/offers` or with `role=seller`.

use std::collections::HashMap;

use super::names::{names_account, names_choice, names_person, noun};
use super::parts::{ValueContext, bare_path};
use super::shape::{is_code, is_email, is_file_content, is_token, is_variable, may_be_token, outside_files};

const MIN_NAME_BYTES: usize = 2;
/// Beside the usual nouns for persons, these fields and collections refer to an account by its name.
const NOUNS_BEFORE_NAMES: [&str; 10] =
    ["friend", "from", "invitee", "people", "person", "profile", "recipient", "sender", "to", "u"];

/// A value that a request has sent without having received it.
#[derive(Clone, Debug)]
pub struct TypedValue {
    /// The value, as recorded.
    pub text: String,
    /// The field in which it was typed.
    pub field: String,
    /// The noun of the object that its request was about: `list` for `POST /lists`.
    object: String,
    /// Whether it is the name or the address of an account.
    is_account: bool,
    /// Whether no earlier request or response had it.
    is_invented: bool,
}

/// Whether a text that is equal to a [`TypedValue`] stands for that value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reference {
    /// It does, and is replaced.
    Certain,
    /// The recording cannot tell: `/ann/repos` and `/seller/offers` look alike. It is replaced, unless a replay shows
    /// that the application accepts only the recorded text.
    Doubtful,
    /// It is equal by chance, and stays.
    Unrelated,
}

impl TypedValue {
    /// A value in a field of a request to `target`. It is invented if no earlier request or response had it.
    pub fn new(text: &str, field: &str, target: &str, is_invented: bool) -> TypedValue {
        let collection = bare_path(target).trim_end_matches('/').trim_end_matches(&format!("/{text}"));
        let object = ValueContext::of_target(collection).noun;
        TypedValue { text: text.into(), field: field.into(), object, is_account: false, is_invented }
    }

    /// The same value as the name or the address of an account.
    #[must_use]
    pub fn for_account(self) -> TypedValue {
        TypedValue { is_account: true, ..self }
    }

    /// Whether an equal text at this place of a request stands for the value.
    pub fn reference_at(&self, place: &ValueContext) -> Reference {
        if place.is_password() {
            Reference::Unrelated
        } else if place.name == self.field || self.is_unmistakable() || self.is_named_by(place) {
            Reference::Certain
        } else if self.may_be_at(place) {
            Reference::Doubtful
        } else {
            Reference::Unrelated
        }
    }

    /// Whether the value is too unusual to be anywhere by chance.
    fn is_unmistakable(&self) -> bool {
        let text = &self.text;
        is_email(text) || is_token(text) || (self.is_invented && (is_code(text) || text.contains(' ')))
    }

    /// Whether the field, or the path before it, names this kind of value.
    fn is_named_by(&self, place: &ValueContext) -> bool {
        let is_for_person = names_person(&place.noun) || NOUNS_BEFORE_NAMES.contains(&&*place.noun);
        let is_for_account = names_account(if place.is_in_path() { &place.noun } else { &place.name });
        if self.is_account {
            // The request that creates an account may go anywhere, so its path says nothing.
            let repeats_field = place.name.starts_with(&self.field) && place.noun.starts_with("confirm");
            return is_for_person || is_for_account || place.is_basic_credentials || repeats_field;
        }
        let names_object = !self.object.is_empty() && place.noun == self.object;
        names_object || (!place.is_in_path() && !place.noun.is_empty() && place.noun == noun(&self.field))
    }

    fn may_be_at(&self, place: &ValueContext) -> bool {
        if place.is_in_path() {
            return self.is_invented || place.name != "/";
        }
        let is_number = self.text.bytes().all(|byte| byte.is_ascii_digit());
        let is_rare = may_be_token(&self.text) || (is_variable(&self.text) && !is_number);
        let is_free_field = !place.name.is_empty() && !names_choice(&place.noun);
        is_free_field && (place.is_id || (self.is_invented && is_rare))
    }
}

/// Whether a value may identify an account, by its field or because it is an address.
pub fn is_account(place: &ValueContext, value: &str) -> bool {
    let is_field = !place.name.is_empty() && !place.is_in_path() && !place.is_secret();
    let is_name = names_account(&place.name) && value.contains(char::is_alphabetic) && !is_file_content(value);
    is_field && value.len() >= MIN_NAME_BYTES && (is_name || (value.contains('@') && !value.contains(' ')))
}

/// Who was the first to use each word of some values: a request, or the application.
#[derive(Clone, Debug, Default)]
pub struct WordOrigins(HashMap<String, WordOrigin>);

#[derive(Clone, Copy, Debug, PartialEq)]
enum WordOrigin {
    Unseen,
    Response,
    /// The request with this index.
    Request(usize),
}

impl WordOrigins {
    /// Follows the words of these values. The requests and responses must then be added in their order.
    pub fn for_values<'a>(values: impl Iterator<Item = &'a str>) -> WordOrigins {
        WordOrigins(values.flat_map(words).map(|word| (word.into(), WordOrigin::Unseen)).collect())
    }

    /// Adds a value of the request with this index.
    pub fn add_sent(&mut self, index: usize, value: &str) {
        self.add(value, WordOrigin::Request(index));
    }

    /// Adds the head or the body of a response.
    pub fn add_received(&mut self, text: &str) {
        self.add(text, WordOrigin::Response);
    }

    /// The request in which a user or a script has made up a value. `None` if it may come from the application.
    pub fn inventor_of(&self, value: &str) -> Option<usize> {
        let inventor = |word| match self.0.get(word) {
            Some(WordOrigin::Request(index)) => Some(*index),
            _ => None,
        };
        words(value).filter_map(inventor).max()
    }

    fn add(&mut self, text: &str, origin: WordOrigin) {
        for word in words(text) {
            if let Some(known @ WordOrigin::Unseen) = self.0.get_mut(word) {
                *known = origin;
            }
        }
    }
}

/// The runs of letters and digits in a text, outside the files in it.
pub fn words(text: &str) -> impl Iterator<Item = &str> {
    let pieces = outside_files(text).into_iter();
    pieces.flat_map(|piece| piece.split(|it: char| !it.is_alphanumeric())).filter(|word| !word.is_empty())
}
