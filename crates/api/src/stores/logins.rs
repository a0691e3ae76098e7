//! Guesses the logins of a store from the environments and commands of all services.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use percent_encoding::percent_decode_str;
use regex::Regex;

use crate::stores::network::ServiceDescription;
use crate::stores::store::StoreProduct;

/// Each failed login costs a connection and a password hash.
const MAX_LOGINS: usize = 40;
const MAX_SHELL_DEPTH: usize = 3;

const USER_SUFFIXES: &[&str] = &["USER", "USERNAME", "USER_NAME", "USER ID", "UID"];
const PASSWORD_SUFFIXES: &[&str] = &["PASSWORD", "PASSWD", "PASS", "PWD", "CLI_AUTH"];
const DATABASE_SUFFIXES: &[&str] = &["DB", "DATABASE", "DBNAME", "NAME"];

/// `scheme://user:password@host/database`, or Go's `user:password@tcp(host)/database`.
static URL: LazyLock<Regex> = LazyLock::new(|| {
    let pattern = r"^(?:(?<scheme>[\w+:.-]+)://)?(?<user>[^:/\s]*)(?::(?<password>\S*))?@[^/@\s]*(?:/(?<db>[\w.-]+))?";
    Regex::new(pattern).expect("the pattern is valid")
});

/// One setting of a connection string or a URL's query.
static PARAMETER: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r"(?i)(user id|\w+)=(?:'([^']*)'|([^\s;&,]*))").expect("the pattern is valid"));

#[derive(Default, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct StoreLogin {
    pub user: String,
    pub password: String,
    /// A database that was named beside the user, or empty.
    pub database: String,
}

/// A login, possibly without a user, and the name of the setting that holds it.
struct LoginGuess {
    source: String,
    login: StoreLogin,
}

/// The logins to try at the service `store`, the likeliest first.
pub(crate) fn candidates(
    product: &StoreProduct,
    store: &ServiceDescription,
    services: &[ServiceDescription],
) -> Vec<StoreLogin> {
    let is_unrelated = |guess: &LoginGuess| !product.keywords.iter().any(|word| guess.source.contains(word));
    let mut own = guesses(store);
    own.sort_by_key(is_unrelated);
    own.push(LoginGuess { source: String::new(), login: StoreLogin::default() });
    let mut others: Vec<_> = services.iter().filter(|service| service.name != store.name).flat_map(guesses).collect();
    others.sort_by_key(is_unrelated);

    let mut logins = Vec::new();
    for LoginGuess { login, .. } in own.into_iter().chain(others) {
        if !login.user.is_empty() {
            logins.push(login.clone());
        }
        logins.push(StoreLogin { user: product.default_user.into(), database: String::new(), ..login });
    }
    let mut seen = BTreeSet::new();
    logins.retain(|login| seen.insert(login.clone()));
    logins.truncate(MAX_LOGINS);
    logins
}

fn guesses(service: &ServiceDescription) -> Vec<LoginGuess> {
    let mut settings: Vec<_> = service.env.clone().into_iter().collect();
    // Variables such as `REDIS_ARGS` hold options too.
    let option_lists = service.env.values().filter(|value| value.starts_with('-'));
    for command in option_lists.chain([&service.command]) {
        settings.extend(command_settings(command, &service.env));
    }
    let mut guesses = from_settings(&settings);
    for (name, value) in &settings {
        guesses.extend(from_url(value));
        let logins = from_connection_string(value).into_iter();
        guesses.extend(logins.map(|guess| LoginGuess { source: name.to_uppercase(), ..guess }));
    }
    guesses
}

/// Pairs users and passwords whose settings have the same prefix.
fn from_settings(settings: &[(String, String)]) -> Vec<LoginGuess> {
    let users = by_prefix(settings, USER_SUFFIXES);
    let passwords = by_prefix(settings, PASSWORD_SUFFIXES);
    let databases = by_prefix(settings, DATABASE_SUFFIXES);
    let missing = vec![String::new()];
    let mut guesses = Vec::new();
    for prefix in passwords.keys().chain(users.keys()) {
        let database = &databases.get(prefix).unwrap_or(&missing)[0];
        for user in users.get(prefix).unwrap_or(&missing) {
            for password in passwords.get(prefix).unwrap_or(&missing) {
                let login = StoreLogin { user: user.clone(), password: password.clone(), database: database.clone() };
                guesses.push(LoginGuess { source: prefix.clone(), login });
            }
        }
    }
    guesses
}

/// The values of the settings that end in one of the suffixes, by the rest of their names.
fn by_prefix(settings: &[(String, String)], suffixes: &[&str]) -> BTreeMap<String, Vec<String>> {
    let mut values = BTreeMap::<String, Vec<String>>::new();
    for (name, value) in settings {
        let name = name.to_uppercase();
        let is_working_directory = name.ends_with("PWD") && value.starts_with('/');
        if is_working_directory || name.contains("EMPTY_") || name.contains("RANDOM_") {
            continue;
        }
        if let Some(prefix) = suffixes.iter().find_map(|suffix| name.strip_suffix(suffix)) {
            values.entry(prefix.into()).or_default().push(value.clone());
        }
    }
    values
}

fn from_url(text: &str) -> Option<LoginGuess> {
    if !text.contains('@') || !text.contains([':', '(']) {
        return None;
    }
    let captures = URL.captures(text)?;
    let raw = |name| captures.name(name).map_or("", |part| part.as_str());
    let decoded = |name| match raw("scheme") {
        "" => raw(name).to_string(),
        _ => percent_decode_str(raw(name)).decode_utf8_lossy().into_owned(),
    };
    let login = StoreLogin { user: decoded("user"), password: decoded("password"), database: decoded("db") };
    Some(LoginGuess { source: raw("scheme").to_uppercase(), login })
}

fn from_connection_string(text: &str) -> Vec<LoginGuess> {
    if !text.contains('=') {
        return Vec::new();
    }
    let mut settings = Vec::new();
    for captures in PARAMETER.captures_iter(text) {
        let (_, [name, value]) = captures.extract();
        let value = if text.contains("://") { percent_decode_str(value).decode_utf8_lossy() } else { value.into() };
        settings.push((name.to_string(), value.into_owned()));
    }
    from_settings(&settings)
}

/// Each word of a command as a value, named by its own `name=` or by the option before it.
fn command_settings(command: &str, env: &BTreeMap<String, String>) -> Vec<(String, String)> {
    let words = command_words(command);
    let mut settings = Vec::new();
    let mut option = "";
    for word in &words {
        let (name, value) = match word.split_once('=') {
            Some((name, value)) if !name.contains([':', ' ']) => {
                settings.push((option.to_string(), word.clone()));
                (name, value)
            }
            _ => (option, word.as_str()),
        };
        let variable = value.strip_prefix('$').and_then(|name| env.get(name.trim_matches(['{', '}'])));
        settings.push((name.to_string(), variable.map_or(value, String::as_str).to_string()));
        option = match word.as_str() {
            "-U" => "--user",
            word if word.starts_with('-') && !word.contains('=') => word,
            _ => "",
        };
    }
    settings
}

/// The words of a command line, and after them those of the scripts that it quotes.
pub(crate) fn command_words(command: &str) -> Vec<String> {
    let split = |text: &str| {
        let text = text.replace("; ", " ; ");
        shlex::split(&text).unwrap_or_else(|| text.split_whitespace().map(String::from).collect())
    };
    let mut words = Vec::new();
    let mut level = split(command);
    for _ in 0..MAX_SHELL_DEPTH {
        let scripts = level.iter().filter(|word| word.contains(char::is_whitespace));
        let next = scripts.flat_map(|script| split(script)).collect();
        words.extend(std::mem::replace(&mut level, next));
    }
    words
}

#[cfg(test)]
mod tests;
