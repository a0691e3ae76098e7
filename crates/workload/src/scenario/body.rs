//! Reads the body of a step: a text, a form, a file, or the parts of an upload (RFC 7578).

use std::collections::BTreeMap;

use history::Datum;
use plan::escape::BodyFormat;
use plan::secret::is_secret_name;
use plan::{Scalar, Table};

use super::check::OneOrMore;
use super::functions::pack_calls;
use super::headers::SharedSettings;
use super::scope::PlaceholderScope;
use super::template::{Lookup, StepTemplate};
use super::uploads::RowFiles;

const BODY_KEYS: [&str; 4] = ["body", "form", "multipart", "body_file"];
const BOUNDARY: &str = "assize-7c1f0b6de4a94f2b8d35e6a1c09f47b2";
const FORM_TYPE: &str = "application/x-www-form-urlencoded";

#[derive(Clone, Debug, Default)]
pub(super) struct Body {
    pieces: Vec<BodyPiece>,
    /// The placeholders in parts with a secret name.
    secret_parts: Vec<String>,
}

#[derive(Clone, Debug)]
enum BodyPiece {
    Text(StepTemplate),
    /// `content` is in Base64, and `label` stands for it in the history.
    File {
        content: Datum,
        label: String,
    },
    /// The body for each value of `key`, which has the columns that choose a file.
    ByRow {
        key: StepTemplate,
        choices: BTreeMap<String, Body>,
    },
}

impl Body {
    /// Reads the body of a step, and gives its headers a `Content-Type` if they have none.
    pub(super) fn from_plan(table: &Table<'_>, shared: &mut SharedSettings, scope: &PlaceholderScope) -> Body {
        let keys = Vec::from_iter(BODY_KEYS.into_iter().filter(|key| table.keys().contains(key)));
        if let [first, second, ..] = keys[..] {
            table.error(second, format!("a request has one body: `{first}` or `{second}`"), "leave one of them out");
        }
        let mut body = Body::default();
        let mut kind = None;
        if let Some(text) = table.get::<String>("body") {
            let (template, is_json) = StepTemplate::body(&text, &shared.lines(), shared.escape != Some(false));
            kind = text_type(&text, is_json);
            body.pieces.push(BodyPiece::Text(template));
        }
        if let Some(form) = table.table("form") {
            let values = |name| OneOrMore::<Scalar>::read(&form, name).into_iter().map(move |value| (name, value.0));
            let fields = Vec::from_iter(form.keys().into_iter().flat_map(values));
            body.pieces.push(BodyPiece::Text(StepTemplate::form(fields.iter().map(|(name, value)| (*name, &**value)))));
            kind = Some(FORM_TYPE);
        }
        if let Some(file) = table.get::<String>("body_file") {
            body.add_files(table, "body_file", &file, scope, |body, file, content| {
                kind =
                    Some(if kind.is_none_or(|kind| kind == file_type(file)) { file_type(file) } else { file_type("") });
                body.pieces.push(content);
            });
        }
        if let Some(parts) = table.table("multipart") {
            parts.keys().into_iter().for_each(|name| body.add_parts(&parts, name, scope));
            body.add_literal(&format!("--{BOUNDARY}--\r\n"));
            // Any other boundary would make the body unreadable.
            shared.set_header("Content-Type", &format!("multipart/form-data; boundary={BOUNDARY}"));
        }
        if let Some(kind) = kind.filter(|_| !shared.has_header("content-type")) {
            shared.set_header("Content-Type", kind);
        }
        body.templates().for_each(|text| scope.check(table, keys.first().unwrap_or(&"body"), text));
        body
    }

    /// Adds the parts of one name.
    fn add_parts(&mut self, parts: &Table<'_>, name: &str, scope: &PlaceholderScope) {
        let first = self.pieces.len();
        if parts.has_tables(name) {
            parts.one_or_more(name).iter().for_each(|part| self.add_part_table(name, part, scope));
        } else {
            for text in OneOrMore::<Scalar>::read(parts, name) {
                self.add_part(name, None, None, BodyPiece::Text(StepTemplate::plain(&text.0)));
            }
        }
        if is_secret_name(name) {
            let placeholders = templates(&self.pieces[first..]).flat_map(StepTemplate::placeholders);
            self.secret_parts.extend(placeholders.map(str::to_string));
        }
    }

    fn add_part_table(&mut self, name: &str, part: &Table<'_>, scope: &PlaceholderScope) {
        let filename = part.get::<String>("filename");
        let kind = part.get::<String>("type");
        let add = |body: &mut Body, file: Option<&str>, content| {
            let own_name = file.and_then(|file| file.rsplit('/').next());
            let kind = kind.as_deref().or(filename.as_deref().or(own_name).map(file_type));
            let filename = filename.as_deref().map(StepTemplate::quoted).or(own_name.map(StepTemplate::quoted_literal));
            body.add_part(name, filename, kind, content);
        };
        match (part.get::<String>("file"), part.get::<Scalar>("text")) {
            (Some(file), None) => {
                self.add_files(part, "file", &file, scope, |body, file, it| add(body, Some(file), it))
            }
            (None, Some(text)) => add(self, None, BodyPiece::Text(StepTemplate::plain(&text.0))),
            _ => part.error("", format!("the part `{name}` needs either `file` or `text`"), "write one of them"),
        }
    }

    /// Calls `add` with the name and the content of the attached file, or of each one that a row
    /// chooses. The plan of a finished run has no attachments.
    fn add_files(
        &mut self,
        table: &Table<'_>,
        key: &str,
        name: &str,
        scope: &PlaceholderScope,
        mut add: impl FnMut(&mut Body, &str, BodyPiece),
    ) {
        let attached = table.attached(key).unwrap_or(Ok("")).unwrap_or_else(|error| {
            table.error(key, error, "write its path as seen from the plan, or from where assize is started");
            ""
        });
        let Some(Ok(RowFiles { key, names })) = RowFiles::find(name, scope.data) else {
            return add(self, name, file_piece(name, attached));
        };
        let mut choices = BTreeMap::new();
        for ((cells, name), content) in names.into_iter().zip(attached.split('\n')) {
            add(choices.entry(cells).or_default(), &name, file_piece(&name, content));
        }
        self.pieces.push(BodyPiece::ByRow { key, choices });
    }

    fn add_part(&mut self, name: &str, filename: Option<StepTemplate>, kind: Option<&str>, content: BodyPiece) {
        self.add_literal(&format!("--{BOUNDARY}\r\nContent-Disposition: form-data; name=\""));
        self.pieces.push(BodyPiece::Text(StepTemplate::quoted(name)));
        if let Some(filename) = filename {
            self.add_literal("\"; filename=\"");
            self.pieces.push(BodyPiece::Text(filename));
        }
        let kind = kind.map(|kind| format!("Content-Type: {}\r\n", kind.replace(char::is_control, " ")));
        self.add_literal(&format!("\"\r\n{}\r\n", kind.unwrap_or_default()));
        self.pieces.push(content);
        self.add_literal("\r\n");
    }

    fn add_literal(&mut self, text: &str) {
        self.pieces.push(BodyPiece::Text(StepTemplate::literal(text)));
    }

    pub(super) fn templates(&self) -> impl Iterator<Item = &StepTemplate> {
        templates(&self.pieces)
    }

    /// The placeholders in fields with a secret name.
    pub(super) fn credentials(&self) -> impl Iterator<Item = &str> {
        let named = self.templates().flat_map(StepTemplate::named_placeholders);
        let named = named.filter(|(field, _)| is_secret_name(field)).map(|(_, name)| name);
        named.chain(self.secret_parts.iter().map(String::as_str))
    }

    pub(super) fn has_files(&self) -> bool {
        self.pieces.iter().any(|piece| !matches!(piece, BodyPiece::Text(_)))
    }

    /// The body as text, with the name and the size of each file in its place.
    pub(super) fn render(&self, lookup: Lookup<'_, '_>) -> String {
        let mut out = String::new();
        for piece in &self.pieces {
            match piece {
                BodyPiece::Text(text) => text.render_into(&mut out, lookup),
                BodyPiece::File { label, .. } => out.push_str(label),
                // The cells may be secret.
                BodyPiece::ByRow { key, choices } => {
                    out += &choices.get(&key.render(lookup)).map_or("[file]".into(), |body| body.render(lookup));
                }
            }
        }
        out
    }

    /// The body with its files, in the form that the client reads.
    pub(super) fn describe(&self, lookup: Lookup<'_, '_>) -> Datum {
        Datum::list(self.pieces.iter().flat_map(|piece| match piece {
            BodyPiece::Text(text) => vec![Datum::from(&*text.render(lookup))],
            BodyPiece::File { content, .. } => vec![[content.clone()].into()],
            BodyPiece::ByRow { key, choices } => {
                choices.get(&key.render(lookup)).map_or(Vec::new(), |body| body.describe(lookup).items().to_vec())
            }
        }))
    }
}

/// The settings of a step that name files, each with its table.
pub(super) fn file_settings<'d>(step: &Table<'d>) -> Vec<(Table<'d>, &'static str)> {
    let mut settings = vec![(step.clone(), "body_file")];
    if let Some(parts) = step.keys().contains(&"multipart").then(|| step.section("multipart")) {
        let names = parts.keys().into_iter().filter(|name| parts.has_tables(name));
        settings.extend(names.flat_map(|name| parts.one_or_more(name)).map(|part| (part, "file")));
    }
    settings.retain(|(table, key)| table.keys().contains(key));
    settings
}

fn templates(pieces: &[BodyPiece]) -> impl Iterator<Item = &StepTemplate> {
    // All choices have the same placeholders.
    let with_choice = pieces.iter().flat_map(|piece| {
        let choice = if let BodyPiece::ByRow { choices, .. } = piece { choices.values().next() } else { None };
        [piece].into_iter().chain(choice.into_iter().flat_map(|body| &body.pieces))
    });
    with_choice.filter_map(|piece| match piece {
        BodyPiece::Text(text) | BodyPiece::ByRow { key: text, .. } => Some(text),
        BodyPiece::File { .. } => None,
    })
}

fn file_piece(file: &str, content: &str) -> BodyPiece {
    let bytes = content.trim_end_matches('=').len() * 3 / 4;
    let label = format!("[file {}, {bytes} bytes]", file.rsplit('/').next().unwrap_or_default());
    BodyPiece::File { content: content.into(), label }
}

/// Guesses the `Content-Type` of a text body. `None` if unclear, as for a lone placeholder.
fn text_type(text: &str, is_json: bool) -> Option<&'static str> {
    let text = &pack_calls(text);
    let is_form = !text.contains(char::is_whitespace) && text.split('&').all(|field| field.contains('='));
    match BodyFormat::detect("", text, is_json) {
        BodyFormat::Json => Some("application/json"),
        BodyFormat::Xml => Some("application/xml"),
        _ if text.is_empty() || text.trim_start().starts_with(['{', '[']) => None,
        _ if is_form => Some(FORM_TYPE),
        _ => Some("text/plain; charset=utf-8"),
    }
}

fn file_type(file: &str) -> &'static str {
    match &*file.rsplit_once('.').unwrap_or_default().1.to_ascii_lowercase() {
        "csv" => "text/csv",
        "gif" => "image/gif",
        "htm" | "html" => "text/html",
        "jpeg" | "jpg" => "image/jpeg",
        "json" => "application/json",
        "pdf" => "application/pdf",
        "png" => "image/png",
        "svg" => "image/svg+xml",
        "txt" => "text/plain",
        "webp" => "image/webp",
        "xml" => "application/xml",
        "zip" => "application/zip",
        _ => "application/octet-stream",
    }
}
