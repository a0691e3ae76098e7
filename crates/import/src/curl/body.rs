//! The options of curl that give a request its body: `--data` and its kin, and `--form`.

use std::sync::LazyLock;

use regex::Regex;

use super::shell::Content;
use super::words::Word;
use crate::har::multipart;
use crate::notes::Notes;
use crate::request::{Body, FORM_TYPE, Part, bare_variables, encode, has_placeholder, outside_placeholders};

/// The body options of one command.
#[derive(Default)]
pub(super) struct BodyOptions {
    pub data: Option<String>,
    /// The file of `--data` or `--upload-file`, and that option.
    pub file: Option<(String, String)>,
    pub parts: Vec<Part>,
    pub is_json: bool,
    pub is_upload: bool,
}

impl BodyOptions {
    /// Applies a body option. Returns false for other options, and for what has no translation.
    pub(super) fn apply(&mut self, name: &str, argument: &Word, input: Option<&Content>) -> bool {
        let text = argument.text.as_str();
        let content = |file: &str| {
            if matches!(file, "-" | "/dev/stdin") { input.cloned() } else { Some(Content::File(file.into())) }
        };
        self.is_json |= name == "json";
        self.is_upload |= name == "upload-file";
        let content = match (name, text.strip_prefix('@')) {
            ("form" | "form-string", _) => {
                return part(text, name == "form", input).map(|part| self.parts.push(part)).is_some();
            }
            ("upload-file", _) if super::url::has_glob(text) => None,
            ("upload-file", _) => content(text),
            ("data" | "data-ascii" | "data-binary" | "json", Some(file)) => content(file),
            ("data" | "data-ascii" | "data-binary" | "json" | "data-raw", _) => return self.add(name, text),
            ("data-urlencode", _) => return urlencoded(text, input).is_some_and(|text| self.add(name, &text)),
            _ => None,
        };
        match content {
            Some(Content::Text(word)) if strips_line_ends(name) => self.add(name, &word.text.replace(['\r', '\n'], "")),
            Some(Content::Text(word)) => self.add(name, &word.text),
            Some(Content::File(file)) if self.file.is_none() => self.file.replace((file, name.into())).is_none(),
            _ => false,
        }
    }

    fn add(&mut self, option: &str, text: &str) -> bool {
        let data = self.data.get_or_insert_default();
        data.extend([if data.is_empty() || option == "json" { "" } else { "&" }, text]);
        true
    }

    /// The body, if it is sent with this `Content-Type`.
    pub(super) fn body(&self, content_type: &str, line: usize, notes: &mut Notes) -> Body {
        if [self.data.is_some(), self.file.is_some(), !self.parts.is_empty()].iter().filter(|it| **it).count() > 1 {
            notes.not_translated(line, "data beside a file or a form");
        }
        let mut files = self.parts.iter().flat_map(|part| &part.file).chain(self.file.iter().map(|(file, _)| file));
        if let Some(file) = files.find(|file| file.starts_with('~') || file.contains("{{")) {
            notes.not_translated(line, format!("the path `{file}`; write it out"));
        }
        if !self.parts.is_empty() {
            if !matches!(content_type.split("; boundary=").next(), Some("" | "multipart/form-data")) {
                notes.approximate(line, format!("`--form` is sent as `multipart/form-data`, not as `{content_type}`"));
            }
            let unnamed = self.parts.iter().filter(|part| part.filename.is_none());
            if unnamed.filter_map(|part| part.file.as_ref()?.rsplit('/').next()).any(has_placeholder) {
                notes.approximate(line, "a variable names an upload; give the part its `filename` and `type`");
            }
            let lacks_type =
                |part: &Part| part.content_type.is_none() && part.filename.as_ref().is_some_and(|it| !it.contains('.'));
            if self.parts.iter().any(lacks_type) {
                notes.approximate(line, "a part whose `filename` has no ending is sent as `application/octet-stream`");
            }
            return Body::Multipart(self.parts.clone());
        }
        if let Some((file, option)) = &self.file {
            let message = format!("curl leaves out the line ends of `{file}`; the plan sends the file unchanged");
            match content_type.split(';').next() {
                _ if !strips_line_ends(option) => {}
                Some("application/json") => notes.info(line, message + ", which is the same JSON"),
                _ => notes.approximate(line, message),
            }
            return Body::File(file.clone());
        }
        let Some(text) = &self.data else { return Body::None };
        if content_type.contains("json") && bare_variables(text).next().is_some() {
            notes.approximate(
                line,
                "a variable outside the quotes of JSON is sent as a string, unless it is a number or a boolean",
            );
        }
        match multipart::parts(content_type, text) {
            Some(parts) => Body::Multipart(multipart::fill_empty_files(parts, line, notes)),
            None if content_type.starts_with(FORM_TYPE) => Body::from_encoded(text),
            None => Body::Text(text.clone()),
        }
    }
}

fn strips_line_ends(option: &str) -> bool {
    matches!(option, "data" | "data-ascii")
}

/// `name=content` or `name@-` with the content encoded. `None` if the content is in a file.
pub(super) fn urlencoded(text: &str, input: Option<&Content>) -> Option<String> {
    let (name, content) = match (text.split_once('='), text.split_once('@'), input) {
        (Some(pair), ..) => pair,
        // The value of the variable decides whether it has a name.
        (None, None, _) if has_placeholder(text) => return None,
        (None, None, _) => ("", text),
        (None, Some((name, "-")), Some(Content::Text(word))) => (name, &*word.text),
        _ => return None,
    };
    Some(format!("{name}{}{}", if name.is_empty() { "" } else { "=" }, outside_placeholders(content, escape)))
}

/// Encodes as curl does, which differs from a browser in two characters.
pub(super) fn escape(text: &str) -> String {
    encode(text).replace('*', "%2A").replace("%7E", "~")
}

/// `name=text`, `name=@file` or `name=<-`, each perhaps with `;type=...` and `;filename=...`.
fn part(text: &str, has_syntax: bool, input: Option<&Content>) -> Option<Part> {
    /// A text up to a semicolon, which may have quotes, and may be the value of `filename`.
    static FIELD: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(r#"(?s);[ \t]*(filename=)?(?:"((?:[^"\\]|\\.)*)"[^;]*|([^;]*))"#).expect("a valid pattern")
    });
    let (name, content) = text.split_once('=').filter(|(name, _)| !has_placeholder(name))?;
    let mut part = Part::field(name.into(), content.into());
    if !has_syntax {
        return Some(part);
    }
    let fields = format!(";{}", content.strip_prefix(['@', '<']).unwrap_or(content));
    for (at, field) in FIELD.captures_iter(&fields).enumerate() {
        let quoted = field.get(2).map(|text| text.as_str().replace("\\\"", "\"").replace("\\\\", "\\"));
        let value = quoted.unwrap_or_else(|| field[3].trim_end_matches([' ', '\t']).into());
        match (field.get(1), value.split_once('='), &mut part.content_type) {
            _ if at == 0 && content.starts_with('@') && field.get(3).is_some() && value.contains(',') => return None,
            (prefix, ..) if at == 0 => part.text = format!("{}{value}", prefix.map_or("", |it| it.as_str())),
            (Some(_), ..) => part.filename = Some(value),
            (_, Some(("type", kind)), _) => part.content_type = Some(kind.into()),
            (_, Some(("headers" | "encoder", _)), _) => return None,
            (.., Some(kind)) => *kind += &field[0],
            // curl skips other fields.
            _ => {}
        }
    }
    match (content.chars().next(), &*part.text, input) {
        (Some('<'), "-", Some(Content::Text(word))) => part.text = word.text.clone(),
        (Some('<' | '('), ..) | (Some('@'), "-", _) => return None,
        (Some('@'), ..) => part.file = Some(std::mem::take(&mut part.text)),
        _ => {}
    }
    // assize knows the types of these endings, and curl does not.
    let file = part.filename.as_ref().or(part.file.as_ref()).map(|name| name.to_ascii_lowercase()).unwrap_or_default();
    if [".csv", ".json", ".webp", ".zip"].iter().any(|ending| file.ends_with(ending)) {
        part.content_type.get_or_insert("application/octet-stream".into());
    }
    Some(part)
}
