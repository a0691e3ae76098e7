//! The copy of a recording in a saved failure. It has no secret, and needs no other file.
//!
//! - `secrets` finds the secrets, and decides which of them a replay needs.
//! - `outgoing` finds the words of outgoing calls that may be secrets.
//! - `stand_ins` replaces them.
//! - `text` writes and reads the copy.

use std::collections::BTreeSet;

use import::RecordedExchange;
use import::recorder::is_kept_header;
use import::values::bare_path;
use serde::{Deserialize, Serialize};

use self::secrets::RecordedSecret;
use self::stand_ins::StandIns;
use super::origins::{host_of, is_local};
use super::source::{RecordedFiles, Recording};
use crate::engine::file::recording::RecordingFile;

mod outgoing;
mod secrets;
mod stand_ins;
#[cfg(test)]
mod tests;
mod text;

pub(crate) struct RecordingCopy {
    recorded: RecordedFiles,
    pub variables: Vec<SecretVariable>,
}

/// An environment variable with a secret that the application knew before the recording began.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct SecretVariable {
    /// Like `RECORDED_PASSWORD`.
    pub name: String,
    /// Where the recording first has the secret, like "`password` of step 2 POST /login".
    pub place: String,
    /// What the copy has instead of the secret.
    stand_in: String,
}

impl RecordingCopy {
    /// `learnt` says which steps create accounts, and which steps each replay sends.
    pub fn new(mut recorded: RecordedFiles, learnt: &RecordingFile) -> RecordingCopy {
        let recording = Recording::from_exchanges(recorded.files.clone());
        let mut variables = Vec::new();
        let mut stand_ins = StandIns::for_recording(&recording);
        for (secret, is_needed) in secrets::classify(&recording, learnt) {
            if is_needed {
                let variable = SecretVariable::new(&secret, &variables);
                stand_ins.add(&secret.value, &secret.fields, &variable.stand_in);
                variables.push(variable);
            } else if secret.is_password() {
                stand_ins.add_password(&secret.value, &secret.fields);
            } else {
                stand_ins.add_token(&secret.value);
            }
        }
        // No replay needs these: the stand-in takes any key, and issues the tokens itself.
        for secret in secrets::find(&Recording::of_outgoing_calls(&recording)) {
            if secret.is_named() && !stand_ins.has(&secret.value) {
                stand_ins.add_made_up(&secret.value, &secret.fields);
            }
        }
        for (word, made_up) in outgoing::made_up_words(&recording) {
            if !stand_ins.has(&word) {
                stand_ins.add(&word, &BTreeSet::new(), &made_up);
            }
        }
        let own_host = recording.steps.first().map_or("", |step| step.host());
        for exchanges in &mut recorded.files {
            exchanges.retain(|it| !it.is_foreign || it.is_outgoing || is_local(&it.origin, own_host));
            exchanges.iter_mut().filter(|exchange| exchange.is_foreign).for_each(remove_contents);
        }
        stand_ins.apply(&mut recorded.files);
        RecordingCopy { recorded, variables }
    }

    /// The recording with the values of its variables. If `lookup` lacks one, it comes from the `original`.
    pub fn restore(
        mut self,
        lookup: &dyn Fn(&str) -> Option<String>,
        original: &dyn Fn() -> Option<Recording>,
    ) -> Result<RecordedFiles, String> {
        let recorded_secrets = std::cell::LazyCell::new(|| original().map(|it| secrets::find(&it)).unwrap_or_default());
        let from_original = |variable: &SecretVariable| {
            recorded_secrets.iter().find(|secret| secret.place == variable.place).map(|secret| secret.value.clone())
        };
        let mut values = StandIns::default();
        let mut missing = Vec::new();
        for variable in &self.variables {
            // CI services give a secret that is not defined as an empty text.
            let given = lookup(&variable.name).filter(|value| !value.is_empty());
            match given.or_else(|| from_original(variable)) {
                Some(value) => {
                    plan::secret::register_token(&value);
                    values.add(&variable.stand_in, &BTreeSet::new(), &value);
                }
                None => missing.push(format!("\n  {}: {}", variable.name, variable.place)),
            }
        }
        if !missing.is_empty() {
            let list = missing.concat();
            return Err(format!(
                "the saved recording lacks secrets that it needs; set these environment variables:{list}"
            ));
        }
        if !self.variables.is_empty() {
            values.apply(&mut self.recorded.files);
        }
        Ok(self.recorded)
    }
}

impl SecretVariable {
    fn new(secret: &RecordedSecret, earlier: &[SecretVariable]) -> SecretVariable {
        let mut words = base::names::words(&secret.first_field);
        words.retain(|word| word != "x" && word.chars().all(|it| it.is_ascii_alphanumeric()));
        let field = if words.is_empty() { "secret".into() } else { words.join("_") };
        let stem = format!("RECORDED_{}", field.to_ascii_uppercase());
        let mut names = std::iter::once(stem.clone()).chain((2..).map(|number| format!("{stem}_{number}")));
        let name = names.find(|name| earlier.iter().all(|it| it.name != *name)).expect("numbers never run out");
        // A number in JSON must stay a number.
        let is_number = secret.value.bytes().all(|byte| byte.is_ascii_digit());
        let stand_in = if is_number { format!("9990009990{:04}", earlier.len()) } else { format!("__{name}__") };
        SecretVariable { name, place: secret.place.clone(), stand_in }
    }
}

/// A request to another host is not replayed, but a search names the writes that it has left out. Of an outgoing call,
/// the stand-in needs no credentials, whatever their headers are called.
fn remove_contents(exchange: &mut RecordedExchange) {
    if exchange.is_outgoing {
        exchange.headers.retain(|(name, _)| is_kept_header(name) && !name.eq_ignore_ascii_case("host"));
        exchange.cookies.clear();
        return;
    }
    let original = std::mem::take(exchange);
    exchange.target = bare_path(&original.target).into();
    exchange.origin = format!("http://{}", host_of(&original.origin));
    exchange.method = original.method;
    exchange.status = original.status;
    exchange.started_ms = original.started_ms;
    exchange.is_foreign = true;
}
