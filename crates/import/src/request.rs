//! An HTTP request as all three formats describe it. Its texts are templates: `{name}` is a
//! placeholder, and [`literal`] protects text that only looks like one.

use std::collections::BTreeSet;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use plan::escape::{BodyFormat, Escape};
use plan::secret::names_credential;
use plan::template::{DoubledBraces, Template};

use crate::notes::Notes;
use crate::toml::{Settings, Value};

pub(crate) const FORM_TYPE: &str = "application/x-www-form-urlencoded";

/// Names with their values, in order.
pub(crate) type Pairs = Vec<(String, String)>;

#[derive(Clone, Debug, Default)]
pub(crate) struct HttpRequest {
    /// Where the input has it.
    pub line: usize,
    pub method: String,
    /// `https://host:port`.
    pub origin: String,
    /// The path with its query.
    pub target: String,
    pub headers: Pairs,
    /// User and password.
    pub basic_auth: Option<(String, String)>,
    pub body: Body,
}

#[derive(Clone, Debug, Default)]
pub(crate) enum Body {
    #[default]
    None,
    Text(String),
    File(String),
    Form(Pairs),
    Multipart(Vec<Part>),
}

/// A part of a multipart body.
#[derive(Clone, Debug, Default)]
pub(crate) struct Part {
    pub name: String,
    pub text: String,
    /// The file whose bytes are sent instead of `text`.
    pub file: Option<String>,
    pub filename: Option<String>,
    pub content_type: Option<String>,
}

impl Part {
    pub(crate) fn field(name: String, text: String) -> Part {
        Part { name, text, ..Part::default() }
    }

    fn is_field(&self) -> bool {
        self.file.is_none() && self.filename.is_none() && self.content_type.is_none()
    }

    /// Its headers and its text.
    pub(crate) fn encoded(&self) -> String {
        let quoted = |text: &str| format!("\"{}\"", text.replace('"', "%22").replace(['\r', '\n'], " "));
        let filename = self.filename.as_ref().map(|name| format!("; filename={}", quoted(name))).unwrap_or_default();
        let kind = self.content_type.as_ref().map(|kind| format!("Content-Type: {kind}\r\n")).unwrap_or_default();
        format!("Content-Disposition: form-data; name={}{filename}\r\n{kind}\r\n{}", quoted(&self.name), self.text)
    }

    /// `as_table`: also if it is a plain field, because a list cannot mix texts and tables.
    fn value(&self, as_table: bool) -> Value {
        let mut table = match &self.file {
            Some(file) => Settings::of("file", &**file),
            None if !as_table => return Value::from(&*self.text),
            None => Settings::of("text", &*self.text),
        };
        self.filename.iter().for_each(|name| table.set("filename", &**name));
        self.content_type.iter().for_each(|kind| table.set("type", &**kind));
        table.into()
    }
}

impl Body {
    /// The text, or the value of each field.
    pub(crate) fn texts(&self) -> Vec<&str> {
        match self {
            Body::None | Body::File(_) => Vec::new(),
            Body::Text(text) => vec![text],
            Body::Form(fields) => fields.iter().map(|(_, value)| &**value).collect(),
            Body::Multipart(parts) => parts.iter().map(|part| &*part.text).collect(),
        }
    }

    /// A form if the text is one that can be written field by field. Text that is not encoded as
    /// forms are stays text, unless it has a credential: its server may not read it as a form.
    pub(crate) fn from_encoded(text: &str) -> Body {
        let field = |pair: &str| {
            let (name, value) = pair.split_once('=').filter(|(name, _)| !name.contains(['{', '"', '<', ' ']))?;
            let is_utf8 = percent_decode_str(pair).decode_utf8().is_ok();
            is_utf8.then(|| (decode(name), outside_placeholders(value, decode)))
        };
        let is_encoded = text.split('&').all(|pair| {
            let pair = outside_placeholders(pair, |text| text.replacen('=', "", 1).replace(['{', '}'], " "));
            pair.chars().all(|c| c.is_ascii_alphanumeric() || "-_.~*+%{}".contains(c))
        });
        let fields = text.split('&').map(field).collect::<Option<Pairs>>();
        let fields = fields.filter(|fields| is_encoded || fields.iter().any(|(name, _)| names_credential(name)));
        fields.map_or_else(|| Body::Text(text.into()), Body::Form)
    }
}

impl HttpRequest {
    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(known, _)| known.eq_ignore_ascii_case(name)).map(|(_, value)| &**value)
    }

    pub(crate) fn remove_header(&mut self, name: &str) {
        self.headers.retain(|(known, _)| !known.eq_ignore_ascii_case(name));
    }

    /// Adds a header, unless there is one of that name.
    pub(crate) fn default_header(&mut self, name: &str, value: &str) {
        if self.header(name).is_none() {
            self.headers.push((name.into(), value.into()));
        }
    }

    /// Removes the headers that assize sets by itself.
    pub(crate) fn remove_implied_headers(&mut self) {
        self.remove_header("content-length");
        self.remove_header("transfer-encoding");
        let is_implied = match self.body {
            Body::Form(_) => self.header("content-type") == Some(FORM_TYPE),
            Body::Multipart(_) => true,
            _ => false,
        };
        if is_implied {
            self.remove_header("content-type");
        }
    }

    /// Lists an address or a body that no plan can have, and removes the headers that none can send.
    pub(crate) fn validate(&mut self, notes: &mut Notes) {
        let is_host = |host: &str| host.chars().all(|c| c.is_ascii_alphanumeric() || "-_.:[]".contains(c));
        let is_valid = url::Url::parse(&self.origin).is_ok_and(|url| url.host_str().is_some_and(is_host));
        if !has_placeholder(&self.origin) && (!is_valid || self.origin.ends_with(':')) {
            notes.not_translated(self.line, format!("`{}` is no address; write yours in its place", self.origin));
        }
        let is_broken = matches!(&self.body, Body::Text(text) if bare_variables(text).any(|it| !it.trim_end().ends_with([':', '[', ','])));
        if is_broken && self.header("content-type").is_some_and(|kind| kind.contains("json")) {
            notes.approximate(self.line, "the body is no valid JSON, so the value of a variable in it gets quotes");
        }
        for (name, _) in self.headers.extract_if(.., |(name, _)| name.starts_with(':') || name.trim().is_empty()) {
            notes.not_translated(self.line, format!("the header `{name}`, which HTTP/1.1 does not allow"));
        }
    }

    /// A table keeps the fields of one name together, so a form that mixes them becomes text.
    pub(crate) fn keep_field_order(&mut self, notes: &mut Notes) {
        const BOUNDARY: &str = "assize-4be07c19d2a8";
        let (content_type, text) = match &self.body {
            Body::Form(fields) if is_mixed(fields.iter().map(|(name, _)| name)) => {
                let encoded = |text| outside_placeholders(text, encode);
                let fields = fields.iter().map(|(name, value)| format!("{}={}", encoded(name), encoded(value)));
                (FORM_TYPE.to_string(), Vec::from_iter(fields).join("&"))
            }
            Body::Multipart(parts) if is_mixed(parts.iter().map(|part| &part.name)) => {
                if parts.iter().any(|part| part.file.is_some()) {
                    return notes.approximate(self.line, "the parts of an upload that have one name are sent together");
                }
                let parts =
                    String::from_iter(parts.iter().map(|part| format!("--{BOUNDARY}\r\n{}\r\n", part.encoded())));
                (format!("multipart/form-data; boundary={BOUNDARY}"), format!("{parts}--{BOUNDARY}--\r\n"))
            }
            _ => return,
        };
        self.default_header("Content-Type", &content_type);
        self.body = Body::Text(text);
    }

    /// The settings of its step, in a plan whose endpoint is `main_origin`.
    pub(crate) fn settings(&self, main_origin: &str) -> Settings {
        let origin = if self.origin == main_origin { "" } else { &self.origin };
        let target = self.target.trim().replace(char::is_control, "");
        let mut settings = Settings::of("request", format!("{} {origin}{}", self.method, escape_spaces(&target)));
        if !self.headers.is_empty() {
            settings.set("headers", header_lines(&self.headers));
        }
        if let Some((user, password)) = &self.basic_auth {
            settings.set("basic_auth", Settings::of("user", &**user).with("password", &**password));
        }
        match &self.body {
            Body::None => {}
            Body::Text(text) => settings.set("body", &**text),
            Body::File(file) => settings.set("body_file", &**file),
            Body::Form(pairs) => {
                settings
                    .set("form", Settings::grouped(pairs.iter().map(|(name, value)| (&**name, Value::from(&**value)))));
            }
            Body::Multipart(parts) => {
                let with_table =
                    BTreeSet::from_iter(parts.iter().filter(|part| !part.is_field()).map(|part| &part.name));
                let fields = parts.iter().map(|part| (&*part.name, part.value(with_table.contains(&part.name))));
                settings.set("multipart", Settings::grouped(fields));
            }
        }
        settings
    }
}

/// The text before each variable that stands outside the strings of a longer JSON body.
/// Each costs a scan of that text, so only the first hundred are looked at.
pub(crate) fn bare_variables(json: &str) -> impl Iterator<Item = &str> {
    let inside = plan::template::variables(json).filter(|(range, _)| range.len() < json.trim().len()).take(100);
    inside.map(|(range, _)| &json[..range.start]).filter(|it| BodyFormat::Json.escape_after(it) == Escape::JsonValue)
}

/// Whether a name comes again after another.
pub(crate) fn is_mixed<'a>(names: impl Iterator<Item = &'a String>) -> bool {
    let mut names = Vec::from_iter(names);
    names.dedup();
    BTreeSet::from_iter(&names).len() < names.len()
}

pub(crate) fn header_lines(headers: &Pairs) -> Value {
    let line = |(name, value): &(String, String)| format!("{name}: {value}").trim().replace(char::is_control, " ");
    Value::list(headers.iter().map(line))
}

/// Escapes the spaces outside placeholders.
pub(crate) fn escape_spaces(target: &str) -> String {
    outside_placeholders(target, |text| text.replace(' ', "%20"))
}

/// Edits the text between the placeholders of a template.
pub(crate) fn outside_placeholders(template: &str, edit: impl Fn(&str) -> String) -> String {
    let mut out = String::new();
    Template::parse(template, DoubledBraces::Escape, |found| Some(found.as_str().to_string()))
        .escape_texts(|out, text| out.push_str(&literal(&edit(text))))
        .render(&mut out, |out, placeholder| out.push_str(placeholder));
    out
}

/// A template that stands for exactly this text.
pub(crate) fn literal(text: &str) -> String {
    let mut out = String::new();
    let mut copied = 0;
    for found in plan::template::placeholders(text) {
        out.extend([&text[copied..found.before().len()], "{", found.as_str(), "}"]);
        copied = found.before().len() + found.as_str().len();
    }
    out + &text[copied..]
}

pub(crate) fn has_placeholder(template: &str) -> bool {
    plan::template::placeholders(template)
        .any(|found| !(found.before().ends_with('{') && found.after().starts_with('}')))
}

/// The text of a template without placeholders.
pub(crate) fn fixed_text(template: &str) -> Option<String> {
    (!has_placeholder(template)).then(|| Template::parse(template, DoubledBraces::Escape, |_| None::<()>).sample())
}

/// Spells a call like `{fn.add({a}, 1)}` as one placeholder, so that no edit of the text around it
/// can change it.
pub(crate) fn pack_call(call: &str) -> String {
    format!("{{fn.packed-{}}}", URL_SAFE_NO_PAD.encode(unpack_calls(call)))
}

pub(crate) fn unpack_calls(template: &str) -> String {
    let mut out = String::new();
    let mut copied = 0;
    for found in plan::template::placeholders(template) {
        let call = found.name().strip_prefix("fn.packed-").and_then(|packed| URL_SAFE_NO_PAD.decode(packed).ok());
        if let Some(call) = call {
            out.extend([&template[copied..found.before().len()], &String::from_utf8_lossy(&call)]);
            copied = template.len() - found.after().len();
        }
    }
    out + &template[copied..]
}

/// A name that can stand in braces.
pub(crate) fn placeholder_name(text: &str) -> String {
    let name = text.replace(|c: char| !c.is_ascii_alphanumeric(), "_");
    let name = name.trim_matches('_');
    let is_built_in =
        matches!(name, "user" | "unique" | "uuid" | "now" | "iteration" | "loop" | "random" | "env" | "fn" | "taken");
    if plan::template::is_name(name) && !is_built_in { name.into() } else { format!("my_{name}") }
}

/// The origin and the target of an absolute URL, and what stands before an `@` in it.
pub(crate) fn split_url(url: &str) -> Option<(String, String, Option<&str>)> {
    let (scheme, rest) = url.split('#').next()?.split_once("://")?;
    let scheme = scheme.to_ascii_lowercase();
    let (authority, target) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
    let (user, host) = authority.rsplit_once('@').map_or((None, authority), |(user, host)| (Some(user), host));
    let host = host.strip_suffix(if scheme == "https" { ":443" } else { ":80" }).unwrap_or(host);
    let slash = if target.starts_with('/') { "" } else { "/" };
    let is_valid = matches!(&*scheme, "http" | "https") && !host.is_empty() && !host.contains(char::is_whitespace);
    is_valid.then(|| (format!("{scheme}://{host}"), format!("{slash}{target}"), user))
}

/// User and password of `user:password`.
pub(crate) fn split_user(text: &str) -> (String, String) {
    let (user, password) = text.split_once(':').unwrap_or((text, ""));
    (user.into(), password.into())
}

/// Decodes a name or value of a form.
pub(crate) fn decode(text: &str) -> String {
    percent_decode_str(&text.replace('+', " ")).decode_utf8_lossy().into_owned()
}

/// Encodes a name or value of a form.
pub(crate) fn encode(text: &str) -> String {
    const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'*');
    utf8_percent_encode(text, RESERVED).to_string().replace("%20", "+")
}
