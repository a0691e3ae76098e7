//! Replaces the credentials of requests by `{env.NAME}`.
//!
//! A credential is recognised as a header, parameter, field or XML element with a secret name, as
//! basic auth, as a JSON Web Token, or as the secret part of a webhook's path. Its value is then
//! replaced everywhere else too, unless it is a plain word: the password `admin` must not change
//! `/admin/`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use base64::Engine;
use plan::secret::names_credential;
use plan::secret::{Secrets, random_words};
use regex::{Captures, Regex};

use crate::request::{
    Body, HttpRequest, decode, encode, fixed_text, has_placeholder, literal, outside_placeholders, split_user,
};
use crate::values::{file_contents, percent_decoded};

/// Stands for the middle of a file while a text is searched for credentials.
const FILE_MARK: &str = "assizeFile5c1e0d7b";

/// Values with their names, as JSON, XML and multipart forms write them: (prefix, name, value, suffix).
static NAMED_VALUES: LazyLock<[Regex; 6]> = LazyLock::new(|| {
    [
        r#"("([^"\\]+)"\s*:[\s\[]*")((?:[^"\\]|\\.)+)(")"#,
        r#"("([^"\\]+)"\s*:[\s\[]*\{[^{}]*?"(?:value|first|new|plain)"\s*:\s*")((?:[^"\\]|\\.)+)(")"#,
        r#"(\b([\w-]+)(?:\\"|')?\s*:\s*(?:\\"|'))([^"'\\]+)(\\"|')"#,
        r#"(form-data; name="([^"]+)"[^\n]*\n(?:[^\r\n]+\r?\n)*\r?\n)([^\r\n]+)(\r?\n--)"#,
        r"(<([\w:.-]+)(?:\s[^<>]*)?>)([^<]+)(</)",
        r#"("((?i:pin|otp|cvc|cvv|password|passcode))"\s*:\s*)(\d+)()"#,
    ]
    .map(|pattern| Regex::new(pattern).expect("a valid pattern"))
});
/// A JSON list of strings and numbers, which may be nested: (prefix, name, items).
static NAMED_LIST: LazyLock<Regex> = LazyLock::new(|| {
    let item = r#"(?:"(?:[^"\\]|\\.)*"|[\w.+-]+|\{[\w.]+\})"#;
    let items = format!(r"(?:[\s\[]*{item}\s*(?:,|\](?:[\s\]]*,\s*\[)))*[\s\[]*{item}");
    Regex::new(&format!(r#"("([^"\\]+)"\s*:\s*\[)({items})"#)).expect("a valid pattern")
});
/// A string, or else a number, a word or a placeholder.
static LIST_ITEM: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r#""((?:[^"\\]|\\.)*)"|([\w.+{}-]+)"#).expect("a valid pattern"));
/// A session in a path, like `;jsessionid=1`, which ends with its segment; or any other parameter.
static PARAMETER: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r#"(;((?i:\w*sess\w*))=)([^&;"?/]+)|((?:^|[?&;])([\w.%\[\]-]+)=)([^&;"]+)"#).expect("a valid pattern")
});
/// A JSON Web Token, or a token after its scheme: (prefix, token).
static TOKEN: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(
        r"()(eyJ[\w-]{8,}\.[\w-]{8,}\.[\w-]*)|(\bBearer )([\w.~+/=-]{16,})|(\bBasic )([\w+/]{4,}[\dA-Z][\w+/=]{6,})",
    )
    .expect("a valid pattern")
});

/// Whether a field has a credential written out. A short `key` is that of a store.
fn holds_credential(name: &str, value: &str) -> bool {
    (names_credential(name) || (name == "key" && is_key(value))) && is_literal(value)
}

/// Whether a value looks like an API key.
fn is_key(value: &str) -> bool {
    let is_word = value.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c));
    is_word && value.len() >= 20 && value.bytes().filter(u8::is_ascii_digit).count() >= 3
}

/// The credentials in the headers of a request, and in texts such as its query and its body.
pub(crate) fn named_credentials<'h>(headers: impl Iterator<Item = (&'h str, &'h str)>, texts: &[&str]) -> Vec<String> {
    let mut credentials = Credentials::default();
    let mut of_basic_auth = Vec::new();
    for (name, value) in headers {
        of_basic_auth
            .extend(basic_auth(value).map(|(user, password)| if password.is_empty() { user } else { password }));
        credentials.header(name, &mut literal(value), 0);
    }
    texts.iter().for_each(|text| drop(credentials.document(&literal(text), 0)));
    credentials.variables.into_iter().map(|variable| variable.value).chain(of_basic_auth).collect()
}

/// Whether a random word in a request's path is a credential and not an id, given the URL before it.
fn is_secret_in_path(before: &str, word: &str, is_end_of_post: bool) -> bool {
    /// Ids that mix the cases are mostly shorter, or have a prefix like `cus_`.
    const MIN_UNEXPLAINED_BYTES: usize = 24;
    let before = before.to_lowercase();
    let previous = before.trim_end_matches('/').rsplit('/').next().unwrap_or_default();
    let is_of_telegram = previous.starts_with("bot") && previous.ends_with(':');
    let has_both_cases = word.contains(char::is_uppercase) && word.contains(char::is_lowercase);
    let is_like_key = has_both_cases && word.len() >= MIN_UNEXPLAINED_BYTES && !word.contains('_');
    before.contains("hook") || is_of_telegram || previous == "key" || (is_end_of_post && is_like_key)
}

/// The variables of a plan.
#[derive(Clone, Debug, Default)]
pub(crate) struct Credentials {
    pub variables: Vec<EnvVariable>,
    secrets: Secrets,
    names: BTreeSet<String>,
    /// The names of the variables that stand for each value.
    names_by_value: BTreeMap<String, Vec<String>>,
    /// For each stem, the number of its last variable.
    counts: BTreeMap<String, usize>,
    /// What was cut out of the text that is being searched, by the numbers of the marks.
    files: Vec<String>,
}

/// An environment variable, and the first field of the input that it stands for.
#[derive(Clone, Debug)]
pub(crate) struct EnvVariable {
    pub name: String,
    pub field: String,
    pub line: usize,
    /// Empty if the input lacks it.
    pub value: String,
}

impl Credentials {
    /// The placeholder for the value of the field `name`.
    pub(crate) fn variable(&mut self, name: &str, value: &str, line: usize) -> String {
        let stem = variable_name(name);
        // The caller has decoded the rest of the value.
        let decoded = |file: &str| percent_decoded(&file.replace("\\/", "/"));
        let value = &*self.with_files(&fixed_text(value).unwrap_or_else(|| value.into()), decoded);
        if let Some(known) = self.names_by_value.get(value).into_iter().flatten().find(|it| it.starts_with(&stem)) {
            return format!("{{env.{known}}}");
        }
        let numbered = |number: usize| if number == 1 { stem.clone() } else { format!("{stem}_{number}") };
        let count = self.counts.entry(stem.clone()).or_default();
        *count = (*count + 1..).find(|number| !self.names.contains(&numbered(*number))).expect("numbers never run out");
        let variable = numbered(*count);
        let placeholder = format!("{{env.{variable}}}");
        // A manual may give a name like `api_token` as the value.
        let is_name =
            value.contains('_') && value.chars().all(|c| c.is_ascii_lowercase() || c == '_') && names_credential(value);
        if is_distinctive(value) && !name.contains(value) && !is_name {
            [value, &literal(value)].iter().for_each(|spelling| self.secrets.add(spelling, &placeholder));
        }
        self.add(EnvVariable { name: variable, field: name.into(), line, value: value.into() });
        placeholder
    }

    /// The placeholder for a variable that the input itself reads.
    pub(crate) fn external(&mut self, name: &str, line: usize) -> String {
        let is_valid = name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_') && plan::template::is_name(name);
        let variable = if is_valid { name.to_string() } else { variable_name(name) };
        self.declare(variable, name, line)
    }

    /// The placeholder for a `<name>` in a URL. The prefix keeps it apart from the shell's `USER` or `PATH`.
    pub(crate) fn gap(&mut self, written: &str, line: usize) -> String {
        let name = written.trim_matches(['<', '>', '{', '}']).replace([' ', '.', '-'], "_");
        self.declare(format!("URL_{}", name.to_ascii_uppercase()), written, line)
    }

    fn declare(&mut self, variable: String, name: &str, line: usize) -> String {
        if !self.names.contains(&variable) {
            self.add(EnvVariable { name: variable.clone(), field: name.into(), line, value: String::new() });
        }
        format!("{{env.{variable}}}")
    }

    fn add(&mut self, variable: EnvVariable) {
        self.names.insert(variable.name.clone());
        self.names_by_value.entry(variable.value.clone()).or_default().push(variable.name.clone());
        self.variables.push(variable);
    }

    /// Replaces the credentials in a request with placeholders.
    pub(crate) fn replace_in(&mut self, request: &mut HttpRequest) {
        let line = request.line;
        if let Some(pair) = request.header("authorization").and_then(basic_auth) {
            request.basic_auth = Some(pair);
            request.remove_header("authorization");
        }
        if let Some((user, password)) = &mut request.basic_auth {
            // Many APIs take a key as the user, with any password or none.
            if password.is_empty() || (is_key(user) && password.len() < 16) {
                self.field("api_key", user, line);
            }
            self.field("password", password, line);
        }
        request.headers.iter_mut().for_each(|(name, value)| self.header(name, value, line));
        request.target = self.parameters(&request.target, line);
        self.webhook_path(request);
        match &mut request.body {
            Body::None | Body::File(_) => {}
            Body::Text(text) => *text = self.document(text, line),
            Body::Form(fields) => fields.iter_mut().for_each(|(name, value)| self.field(name, value, line)),
            Body::Multipart(parts) => parts.iter_mut().for_each(|part| self.field(&part.name, &mut part.text, line)),
        }
    }

    fn webhook_path(&mut self, request: &mut HttpRequest) {
        const MIN_SECRET_BYTES: usize = 16;
        let target = request.target.clone();
        let path = target.split('?').next().unwrap_or_default();
        for span in random_words(path, MIN_SECRET_BYTES).into_iter().rev() {
            let before = &path[..span.start];
            let is_in_placeholder = before.rfind('{') > before.rfind('}');
            let is_end_of_post = request.method == "POST" && span.end == path.len();
            let word = &path[span.clone()];
            if !is_in_placeholder && is_secret_in_path(&format!("{}{before}", request.origin), word, is_end_of_post) {
                request.target.replace_range(span, &self.variable("webhook_secret", word, request.line));
            }
        }
    }

    fn header(&mut self, name: &str, value: &mut String, line: usize) {
        if name.eq_ignore_ascii_case("cookie") && has_placeholder(value) {
            let cookie = |cookie: &str| match cookie.trim().split_once('=') {
                Some((name, value)) if !has_placeholder(value) => {
                    format!("{name}={}", self.variable(name, value, line))
                }
                _ => cookie.trim().to_string(),
            };
            *value = Vec::from_iter(value.split(';').map(cookie)).join("; ");
        } else if let Some((scheme, token)) = value.split_once(' ').filter(|(scheme, token)| {
            name.to_lowercase().ends_with("authorization")
                && scheme.chars().all(char::is_alphabetic)
                && !has_placeholder(token)
        }) {
            *value = format!("{scheme} {}", self.variable("token", token.trim(), line));
        } else if names_credential(name) && has_placeholder(value) {
            let word = |word: &str| {
                let key = word.trim_end_matches([' ', ':', '=', ',']);
                if is_key(key) { self.variable(name, key, line) + &word[key.len()..] } else { word.into() }
            };
            let text = String::from_iter(value.split_inclusive([' ', ':', '=', ',']).map(word));
            *value = self.document(&text, line);
        } else {
            self.field(name, value, line);
        }
    }

    fn field(&mut self, name: &str, value: &mut String, line: usize) {
        *value =
            if holds_credential(name, value) { self.variable(name, value, line) } else { self.document(value, line) };
    }

    fn parameters(&mut self, text: &str, line: usize) -> String {
        let text = PARAMETER.replace_all(text, |found: &Captures<'_>| {
            let (whole, [prefix, name, value]) = found.extract();
            let name = decode(name);
            match (names_credential(&name) || (name == "key" && value.len() >= 16)) && is_literal(value) {
                true => format!("{prefix}{}", self.variable(&name, &decode(value), line)),
                false if value.starts_with("%7B") => {
                    let json = outside_placeholders(value, decode);
                    let hidden = Some(self.named_values(&json, line)).filter(|hidden| *hidden != json);
                    hidden.map_or(whole.into(), |json| format!("{prefix}{}", outside_placeholders(&json, encode)))
                }
                false => whole.to_string(),
            }
        });
        let token = |found: &Captures<'_>| {
            let (_, [prefix, token]) = found.extract();
            format!("{prefix}{}", self.variable("token", token, line))
        };
        TOKEN.replace_all(&text, token).into_owned()
    }

    fn document(&mut self, text: &str, line: usize) -> String {
        let text = self.without_files(text);
        let text = self.named_values(&text, line);
        let text = self.parameters(&text, line);
        let text = self.with_files(&text, str::to_string);
        self.files.clear();
        text
    }

    /// Cuts out the middle of each file, which has no named value, and would take the patterns most of their time. The
    /// ends stay, so that a long credential is still recognised.
    fn without_files(&mut self, text: &str) -> String {
        const KEPT_BYTES: usize = 256;
        let mut out = String::new();
        let mut copied = 0;
        let files = file_contents(text);
        if files.is_empty() || text.contains(FILE_MARK) {
            return text.into();
        }
        for file in files {
            // An escape must not be cut in two.
            let is_after_escape = |at: &usize| !text[at - 2..*at].contains(['%', '\\']);
            let Some(start) = (file.start + KEPT_BYTES..file.end - KEPT_BYTES).find(is_after_escape) else { continue };
            let Some(end) = (start..file.end - KEPT_BYTES).rfind(is_after_escape) else { continue };
            out += &format!("{}{FILE_MARK}{}{FILE_MARK}", &text[copied..start], self.files.len());
            self.files.push(text[start..end].into());
            copied = end;
        }
        out + &text[copied..]
    }

    fn with_files(&self, text: &str, spell: fn(&str) -> String) -> String {
        if self.files.is_empty() {
            return text.into();
        }
        let file = |number: &str| self.files.get(number.parse::<usize>().ok()?);
        let pieces = text.split(FILE_MARK).enumerate();
        pieces.map(|(at, piece)| file(piece).filter(|_| at % 2 == 1).map_or(piece.into(), |file| spell(file))).collect()
    }

    fn named_values(&mut self, text: &str, line: usize) -> String {
        let mut text = text.to_string();
        for pattern in NAMED_VALUES.iter() {
            let replace = |found: &Captures<'_>| {
                let name = found[2].rsplit(':').next().unwrap_or_default();
                let value = &found[3];
                if !names_credential(name) || !is_literal(value) {
                    return found[0].to_string();
                }
                let value = if found[1].starts_with('<') {
                    html_escape::decode_html_entities(value).into_owned()
                } else {
                    serde_json::from_str(&format!("\"{value}\"")).unwrap_or_else(|_| value.to_string())
                };
                format!("{}{}{}", &found[1], self.variable(name, &value, line), &found[4])
            };
            text = pattern.replace_all(&text, replace).into_owned();
        }
        let replace = |found: &Captures<'_>| {
            let (whole, [prefix, name, items]) = found.extract();
            if names_credential(name) {
                format!("{prefix}{}", self.list_items(name, items, line))
            } else {
                whole.into()
            }
        };
        NAMED_LIST.replace_all(&text, replace).into_owned()
    }

    /// Gives each item of a secret list a variable.
    fn list_items(&mut self, name: &str, items: &str, line: usize) -> String {
        let replace = |found: &Captures<'_>| {
            let (whole, [item]) = found.extract();
            if !is_literal(item) {
                return whole.to_string();
            }
            let value = serde_json::from_str(whole).unwrap_or_else(|_| item.to_string());
            let quote = if whole.starts_with('"') { "\"" } else { "" };
            format!("{quote}{}{quote}", self.variable(name, &value, line))
        };
        LIST_ITEM.replace_all(items, replace).into_owned()
    }

    /// The text without the credentials that were found elsewhere.
    pub(crate) fn redact(&self, text: &str) -> String {
        self.secrets.redact(text)
    }
}

/// `fetch` in place of a CSRF token asks SAP's servers for one.
fn is_literal(value: &str) -> bool {
    !matches!(value.trim(), "" | "true" | "false" | "null" | "fetch" | "Fetch") && !has_placeholder(value)
}

/// Whether the value cannot be an ordinary word or number of another request.
fn is_distinctive(value: &str) -> bool {
    let is_ordinary = value.chars().all(char::is_alphabetic) || value.chars().all(char::is_numeric);
    value.len() >= 12 || (value.len() >= 6 && !is_ordinary)
}

fn variable_name(name: &str) -> String {
    let words = name.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !matches!(*word, "" | "x" | "X"));
    let name = Vec::from_iter(words).join("_").to_ascii_uppercase();
    // The shell sets `PWD`, so a run would not notice that it is missing.
    if name.starts_with(char::is_alphabetic) && name != "PWD" { name } else { format!("SECRET_{name}") }
}

/// The user and the password in the value of a header.
pub(crate) fn basic_auth(header: &str) -> Option<(String, String)> {
    let (_, encoded) = header.split_once(' ').filter(|(scheme, _)| scheme.eq_ignore_ascii_case("basic"))?;
    let decoded = String::from_utf8(base64::engine::general_purpose::STANDARD.decode(encoded.trim()).ok()?).ok()?;
    decoded.contains(':').then(|| split_user(&literal(&decoded)))
}
