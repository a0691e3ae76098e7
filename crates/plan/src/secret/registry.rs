//! The secrets that this process knows: those of its plans, and the tokens from responses.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, LazyLock, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

use super::index::{MIN_BYTES, SecretKey};
use super::search::SecretSearch;
use super::{REDACTED, Secrets, items, spellings};

/// This many of the first tokens are kept, and as many of the latest: a run quotes the start of each
/// log, and its end.
const KEPT_TOKENS: usize = 500_000;

static REGISTRY: LazyLock<RwLock<SecretRegistry>> = LazyLock::new(RwLock::default);

#[derive(Default)]
struct SecretRegistry {
    secrets: Secrets,
    /// Whether a secret has come from a plan or a response, and not only from the environment.
    has_declared: bool,
    /// How many tokens are kept for good.
    first_tokens: usize,
    /// The other tokens, oldest first.
    latest_tokens: VecDeque<SecretKey>,
    /// The tokens for [`take_new_tokens`], once that has been called.
    new_tokens: Option<Vec<String>>,
}

/// From now on these secrets are redacted too.
pub fn register(mut secrets: Secrets) {
    let mut registry = write();
    registry.has_declared |= secrets.index.len() > 0;
    registry.secrets.index.append(secrets.index);
    registry.secrets.credentials.append(&mut secrets.credentials);
}

/// Registers secrets that the programs of a run could read, but probably do not use. Those that are
/// registered already keep their replacement.
pub fn register_undeclared(secrets: Secrets) {
    write().secrets.index.append_new(secrets.index);
}

/// Registers a secret that appears during a run, such as a session's token. Memory is bounded: of
/// more than a million, those in the middle are forgotten.
pub fn register_token(token: &str) {
    let token = token.trim();
    let key = SecretKey::new(token.as_bytes());
    let is_trivial = token.len() < MIN_BYTES || matches!(token, "true" | "false" | "null");
    if is_trivial || read().secrets.index.contains(&key) {
        return;
    }
    let values = items(token).into_iter().chain([token.to_string()]);
    let spellings = Vec::from_iter(values.flat_map(|value| spellings(&value)));
    let mut registry = write();
    registry.has_declared = true;
    spellings.iter().for_each(|spelling| registry.add_token(spelling, KEPT_TOKENS));
    if let Some(new_tokens) = &mut registry.new_tokens {
        new_tokens.push(token.to_string());
    }
}

/// The tokens that were registered since the last call, for a load agent to send to its controller.
/// The first call returns none.
pub fn take_new_tokens() -> Vec<String> {
    write().new_tokens.replace(Vec::new()).unwrap_or_default()
}

/// Whether there is anything to redact.
pub fn any_registered() -> bool {
    read().secrets.index.len() > 0
}

/// Whether there is a secret besides those of [`register_undeclared`].
pub fn any_declared() -> bool {
    read().has_declared
}

/// Text from another program, without any registered secret. Call it before such text is cut.
pub fn redact(text: &str) -> String {
    SecretSearch::QUOTED_TEXT.redact(&read().secrets.index, text)
}

/// The text without the [distinctive](super::is_distinctive) secrets.
pub(super) fn redact_own(text: &str) -> String {
    SecretSearch::OWN_TEXT.redact(&read().secrets.index, text)
}

/// The environment variables that a child process needs to run the stored form of a plan that was
/// read here: see [`Document::hide_credentials`](crate::Document::hide_credentials).
pub fn hidden_credentials() -> BTreeMap<String, String> {
    read().secrets.credentials.clone()
}

/// The [`hidden_credentials`] that a command line refers to.
pub fn credentials_in(command: &str) -> BTreeMap<String, String> {
    let mut credentials = hidden_credentials();
    credentials.retain(|name, _| command.contains(name));
    credentials
}

impl SecretRegistry {
    fn add_token(&mut self, token: &str, kept: usize) {
        static REPLACEMENT: LazyLock<Arc<str>> = LazyLock::new(|| REDACTED.into());
        let Some(key) = self.secrets.index.insert_new(token.as_bytes(), Arc::clone(&REPLACEMENT)) else { return };
        if self.first_tokens < kept {
            self.first_tokens += 1;
            return;
        }
        self.latest_tokens.push_back(key);
        if self.latest_tokens.len() > kept
            && let Some(oldest) = self.latest_tokens.pop_front()
        {
            self.secrets.index.remove(&oldest);
        }
    }
}

fn read() -> RwLockReadGuard<'static, SecretRegistry> {
    REGISTRY.read().unwrap_or_else(PoisonError::into_inner)
}

fn write() -> RwLockWriteGuard<'static, SecretRegistry> {
    REGISTRY.write().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_and_the_latest_tokens_are_kept() {
        let token = |number: usize| format!("a-head-that-all-tokens-share.{}.{number}.end", "x".repeat(number % 7));
        let mut registry = SecretRegistry::default();
        (0..5000).for_each(|number| registry.add_token(&token(number), 1000));
        let known = (0..6000).filter(|number| registry.secrets.redact(&token(*number)) == REDACTED);
        assert!(known.eq((0..1000).chain(4000..5000)));
        assert_eq!(registry.secrets.index.len(), 2000);
    }
}
