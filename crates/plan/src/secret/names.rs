//! Decides by its name whether a header, field, variable or setting holds a secret.

use std::path::Path;

use super::is_distinctive;

// Parts count anywhere in a name, and words only between separators.
const CREDENTIAL_PARTS: [&str; 15] = [
    "password",
    "passwd",
    "passwort",
    "passphrase",
    "passcode",
    "userpass",
    "secret",
    "token",
    "apikey",
    "secretkey",
    "secretaccesskey",
    "privatekey",
    "subscriptionkey",
    "licensekey",
    "cardnumber",
];
const CREDENTIAL_WORDS: [&str; 7] = ["cvc", "cvv", "otp", "pass", "pin", "pw", "pwd"];
const POSSIBLE_PARTS: [&str; 5] = ["credential", "authorization", "cookie", "accesskey", "sessionid"];
const POSSIBLE_WORDS: [&str; 6] = ["auth", "bearer", "csrf", "jwt", "session", "sid"];

/// A name with such an ending only describes a secret, or is a setting of the service that checks it.
const METADATA_ENDINGS: &str = "address algorithm command count csv delay dir domain duration endpoint expiry file \
    host hostname iterations label length lifetime limit loops method mode name path percent policy port protocol \
    provider ramp rampup scheme server service sock threads time timeout ttl type";
/// With such an ending, only the value tells: `token_url` is mostly public, and so is `max_tokens`.
const UNCLEAR_ENDINGS: [&str; 5] = ["url", "uri", "tokens", "users", "rate"];

/// Every secret name has one of these, so a text without them need not be examined.
pub(super) const STEMS: [&str; 20] = [
    "appid",
    "auth",
    "bearer",
    "cookie",
    "credential",
    "csrf",
    "cvc",
    "cvv",
    "jwt",
    "key",
    "number",
    "otp",
    "pass",
    "pin",
    "pw",
    "secret",
    "session",
    "sid",
    "sig",
    "token",
];

/// What a name says about its value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Secrecy {
    /// Nothing: `EMAIL`.
    Public,
    /// The value only describes a secret: `token_type`, `DB_PASSWORD_FILE`.
    Metadata,
    /// It may be a credential or a setting: `AUTH`, `DESKTOP_SESSION`.
    Possible,
    /// The name mentions a credential: `SECRET_KEY_BASE`.
    Likely,
    /// The name ends in a credential: `DB_PASSWORD`, `refreshToken`.
    Certain,
}

impl Secrecy {
    pub(crate) fn from_name(name: &str) -> Secrecy {
        // A tokenizer splits text for a language model.
        let name = name.to_lowercase().replace("tokenizer", "");
        let words = Vec::from_iter(name.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty()));
        let joined = words.concat();
        let has_any = |parts: &[&str], whole_words: &[&str]| {
            parts.iter().any(|part| joined.contains(part)) || words.iter().any(|word| whole_words.contains(word))
        };
        let has_credential = has_any(&CREDENTIAL_PARTS, &CREDENTIAL_WORDS);
        if !has_credential && !has_any(&POSSIBLE_PARTS, &POSSIBLE_WORDS) && !names_key(&name) {
            Secrecy::Public
        } else if METADATA_ENDINGS.split(' ').any(|ending| joined.ends_with(ending)) {
            Secrecy::Metadata
        } else if !has_credential {
            Secrecy::Possible
        } else if CREDENTIAL_PARTS.iter().any(|part| joined.ends_with(part))
            || words.last().is_some_and(|word| CREDENTIAL_WORDS.contains(word))
        {
            Secrecy::Certain
        } else {
            Secrecy::Likely
        }
    }

    /// Whether a value that nobody has declared as a secret is one. The less its name says, the more
    /// it must look like one, because redacting `false` or `postgres` would garble a report.
    pub(crate) fn is_confirmed_by(self, value: &str) -> bool {
        const MIN_PASSWORD_BYTES: usize = 6;
        match self {
            Secrecy::Public | Secrecy::Metadata => false,
            _ if is_path(value) => false,
            Secrecy::Possible => looks_random(value),
            _ if value.contains("://") => looks_random(value),
            Secrecy::Likely => is_distinctive(value) || looks_random(value),
            Secrecy::Certain => {
                let has_letter = value.contains(char::is_alphabetic);
                let has_other = value.contains(|c: char| !c.is_alphabetic());
                is_distinctive(value) || (value.len() >= MIN_PASSWORD_BYTES && has_letter && has_other)
            }
        }
    }
}

/// As APIs call their keys and signatures: `X-Hub-Signature`, `appid`. The name is in lower case.
fn names_key(name: &str) -> bool {
    const ENDINGS: [&str; 4] = ["-signature", "appkey", "app_key", "pwd"];
    ENDINGS.iter().any(|ending| name.ends_with(ending)) || matches!(name, "sig" | "signature" | "appid")
}

/// Whether a header, column, field or parameter with this name may hold a credential.
pub fn is_secret_name(name: &str) -> bool {
    Secrecy::from_name(name) != Secrecy::Public
}

/// Whether a field with this name holds a credential, whatever its value. One that only describes a credential, such
/// as `token_type` or `auth_port`, does not.
pub fn names_credential(name: &str) -> bool {
    let lower = name.to_lowercase();
    // A header like `X-Shop-Key` may be no credential, but a needless variable costs less than a leak.
    let may_be_key = lower.ends_with("-key") && !lower.contains("idempotency");
    let is_unclear = UNCLEAR_ENDINGS.iter().any(|ending| lower.ends_with(ending));
    (Secrecy::from_name(name) > Secrecy::Metadata || may_be_key) && !is_unclear && lower != "postman-token"
}

/// Whether an environment variable or an option holds a secret. `STRIPE_KEY` does,
/// unlike the `key` of a response, which is usually that of a store.
pub(crate) fn variable_holds_secret(name: &str, value: &str) -> bool {
    let is_key = name.to_lowercase().ends_with("_key") && looks_random(value) && !is_path(value);
    is_key || Secrecy::from_name(name).is_confirmed_by(value)
}

/// `PWD` holds a path, but a key in Base64 may begin with a slash too.
pub(crate) fn is_path(value: &str) -> bool {
    let is_relative = ["./", "../", "~/"].iter().any(|start| value.starts_with(start));
    is_relative || (value.starts_with('/') && (!looks_random(value) || Path::new(value).exists()))
}

/// Whether a value has a long word that mixes letters and digits, unlike `scram-sha-256` or `60000000ms`.
pub(super) fn looks_random(value: &str) -> bool {
    const MIN_WORD_BYTES: usize = 8;
    let mut words = value.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| word.len() >= MIN_WORD_BYTES);
    words.any(|word| {
        let after_number = word.trim_start_matches(|c: char| c.is_ascii_digit());
        after_number.contains(|c: char| c.is_ascii_digit())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_says_whether_its_field_is_a_credential_or_describes_one() {
        for name in ["password", "access_token", "Authorization", "X-Shop-Key", "auth_header", "SECRET_KEY_BASE"] {
            assert!(names_credential(name), "{name}");
        }
        let settings = ["token_type", "auth_port", "password_file", "session_duration", "token_url", "max_tokens"];
        for name in settings.into_iter().chain(["Idempotency-Key", "Postman-Token", "email"]) {
            assert!(!names_credential(name), "{name}");
        }
    }

    #[test]
    fn every_secret_name_has_a_stem() {
        let keys = ["x-signature", "appkey", "app_key", "pwd", "sig", "appid"];
        for name in [&CREDENTIAL_PARTS[..], &CREDENTIAL_WORDS, &POSSIBLE_PARTS, &POSSIBLE_WORDS, &keys].concat() {
            assert!(is_secret_name(name) && STEMS.iter().any(|stem| name.contains(stem)), "{name}");
        }
    }
}
