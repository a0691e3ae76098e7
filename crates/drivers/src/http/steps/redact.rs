//! Redacts secrets from a response before any part of it is recorded in the history.
//!
//! The operation's `hide` names the taken values that are secret: with a key if checkers compare
//! them, so that they get a pseudonym, and with `null` otherwise. All other text of the answer may
//! quote a secret: one of the plan, a cookie, or one of the `secrets` that the user took earlier.
//! Logs may quote them too, so they are registered for the whole process.

use std::borrow::Cow;
use std::cell::OnceCell;

use base::text::shortened;
use history::Datum;
use plan::secret::{self, REDACTED, Secrets};

use super::page::ResponseBody;
use crate::http::cookies::CookieJar;

/// Registers what the user has computed from secrets, and keeps its tokens from being forgotten.
pub(super) fn register_sent(step: &Datum) {
    let scalars = step.get("secrets").map_or(&[][..], Datum::items).iter().filter(|value| value.items().is_empty());
    scalars.for_each(|value| secret::register_token(&plain_text(value)));
}

/// Registers a value that need not be a credential, unless it is as plain as the cookie `theme=dark`.
pub(crate) fn register_if_distinctive(value: &str) {
    if secret::is_distinctive(value) {
        secret::register_token(value);
    }
}

/// Redacts the parts of one answer.
pub(super) struct Redactor<'a> {
    step: &'a Datum,
    jar: &'a CookieJar,
    taken: &'a [(Datum, Option<Datum>)],
    /// The user's cookies and hidden values, also the plain ones, gathered when they are first needed.
    secrets: OnceCell<Secrets>,
}

impl<'a> Redactor<'a> {
    /// Registers the secrets among `taken`, whether or not the step succeeds.
    pub(super) fn new(step: &'a Datum, jar: &'a CookieJar, taken: &'a [(Datum, Option<Datum>)]) -> Redactor<'a> {
        let redactor = Redactor { step, jar, taken, secrets: OnceCell::new() };
        for (name, value) in taken {
            match (redactor.hidden(name), value) {
                (Some(Datum::Nil), Some(value)) => secret::register_token(&plain_text(value)),
                (Some(_), Some(value)) => register_if_distinctive(&plain_text(value)),
                (None, Some(value)) if !value.pairs().is_empty() => secret::register_fields(&plain_text(value)),
                _ => {}
            }
        }
        redactor
    }

    /// If a secret is taken from the page, registers its other secrets, such as a `refresh_token`. Other
    /// pages are not scanned, because that would slow the load down.
    pub(super) fn register_other_secrets(&self, page: &ResponseBody<'_>) {
        const SCANNED_BYTES: usize = 8 << 10;
        if self.taken.iter().any(|(name, _)| self.hidden(name) == Some(&Datum::Nil)) {
            let end = (0..=SCANNED_BYTES)
                .rfind(|at| page.text.is_char_boundary(*at))
                .filter(|_| page.text.len() > SCANNED_BYTES);
            secret::register_fields(&page.text[..end.unwrap_or(page.text.len())]);
        }
    }

    /// Redacts an extracted value.
    pub(super) fn taken(&self, name: &Datum, value: &Datum) -> Datum {
        let means = self.step.get("means").map_or(&[][..], Datum::items);
        match self.hidden(name).map(Datum::text) {
            Some(Some(key)) => {
                // A number equals its text, as in the fields of `means`.
                let as_text =
                    |it: &Datum| it.integer().map_or_else(|| it.clone(), |number| Datum::from(&*number.to_string()));
                value.map_scalars(&as_text).pseudonymized(&|value| secret::pseudonym(key, value))
            }
            Some(None) => REDACTED.into(),
            // A checker needs the value unmodified.
            None if means.iter().any(|meaning| meaning.get("answer") == Some(name)) => value.clone(),
            None => value.map_scalars(&|scalar| match scalar {
                Datum::Text(text) => Datum::from(&*self.text(text)),
                other => other.clone(),
            }),
        }
    }

    /// Redacts any text of the response.
    pub(super) fn text(&self, text: &str) -> String {
        self.secrets.get_or_init(|| self.gather()).redact(&secret::redact_response(text))
    }

    /// The beginning of the page, for a message.
    pub(super) fn excerpt(&self, page: &ResponseBody<'_>) -> String {
        match self.start_of(page).as_str() {
            "" => "it is empty".into(),
            start => format!("`{start}`"),
        }
    }

    /// The start of a page on one line, without secrets.
    pub(super) fn start_of(&self, page: &ResponseBody<'_>) -> String {
        const MAX_CHARS: usize = 80;
        /// A secret that begins in the excerpt should be seen whole.
        const SEARCHED_CHARS: usize = 2000;
        let redacted = self.text(&shortened(page.text.trim(), SEARCHED_CHARS));
        Vec::from_iter(shortened(&redacted, MAX_CHARS).split_whitespace()).join(" ")
    }

    fn hidden(&self, name: &Datum) -> Option<&'a Datum> {
        self.step.get("hide")?.get(name.text()?)
    }

    fn gather(&self) -> Secrets {
        let mut secrets = Secrets::default();
        let taken = self.taken.iter().filter(|(name, _)| self.hidden(name).is_some()).flat_map(|(_, value)| value);
        let values = taken.map(plain_text).chain(self.jar.values().map(Cow::from));
        values.for_each(|value| secrets.add(&value, REDACTED));
        secrets
    }
}

/// A text as it is, and any other value as JSON.
fn plain_text(value: &Datum) -> Cow<'_, str> {
    value.text().map_or_else(|| value.to_string().into(), Cow::from)
}
