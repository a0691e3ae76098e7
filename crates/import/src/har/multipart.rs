//! Reads a recorded `multipart/form-data` body. Browsers leave the bytes of files out of it.

use crate::notes::Notes;
use crate::request::Part;

/// What is uploaded instead of a file whose bytes were not recorded.
const SUBSTITUTE_TEXT: &str = "a file of a load test";

/// The part for an upload of which nothing was recorded.
pub(super) fn substitute_file(name: &str) -> Part {
    Part { filename: Some("upload.txt".into()), ..Part::field(name.into(), SUBSTITUTE_TEXT.into()) }
}

/// The parts, if the body is a multipart form that a plan can write part by part.
pub(crate) fn parts(content_type: &str, body: &str) -> Option<Vec<Part>> {
    let boundary = content_type.strip_prefix("multipart/form-data")?.split_once("boundary=")?.1;
    let delimiter = format!("--{}", boundary.split(';').next()?.trim_matches('"'));
    let part = |text: &str| {
        let (head, content) = text.split_once("\r\n\r\n").or_else(|| text.split_once("\n\n"))?;
        let parameter = |name: &str| Some(head.split_once(&format!(" {name}=\""))?.1.split('"').next()?.to_string());
        let headers = head.lines().filter_map(|line| line.split_once(':'));
        let is_known = |(name, value): (&str, &str)| match &*name.to_lowercase() {
            // Java's clients name an encoding that changes nothing.
            "content-transfer-encoding" => matches!(value.trim(), "binary" | "8bit" | "7bit"),
            name => matches!(name, "content-disposition" | "content-type" | "content-length"),
        };
        let has_odd_filename = head.contains("filename=") && parameter("filename").is_none();
        if has_odd_filename || !headers.clone().all(is_known) {
            return None;
        }
        let mut types = headers.filter(|(name, _)| name.eq_ignore_ascii_case("content-type"));
        Some(Part {
            name: parameter("name")?,
            text: content.strip_suffix("\r\n").or(content.strip_suffix('\n')).unwrap_or(content).into(),
            file: None,
            filename: parameter("filename"),
            content_type: types.next().map(|(_, kind)| kind.trim().into()),
        })
    };
    let texts = body.split(&delimiter).skip(1).filter(|text| !text.starts_with("--") && !text.trim().is_empty());
    texts.map(part).collect::<Option<Vec<Part>>>().filter(|parts| !parts.is_empty())
}

/// Gives each upload whose bytes are missing or damaged a short text.
pub(crate) fn fill_empty_files(mut parts: Vec<Part>, line: usize, notes: &mut Notes) -> Vec<Part> {
    for part in &mut parts {
        let is_lost = part.text.is_empty() || part.text.contains(['\0', char::REPLACEMENT_CHARACTER]);
        if let Some(filename) = part.filename.as_ref().filter(|name| is_lost && !name.is_empty()) {
            let message = format!(
                "the bytes of the upload `{filename}` were not recorded, so a short text is sent; write `file = \"PATH\"` in place of its `text`"
            );
            notes.approximate(line, message);
            part.text = SUBSTITUTE_TEXT.into();
        }
    }
    parts
}
