//! Fills the templates of the table of kinds.

use std::collections::BTreeMap;

use crate::signature::without_numbers;

/// Fills the first template whose fields are all present.
pub(super) fn fill_first(templates: &[&str], fields: &BTreeMap<String, String>) -> Option<String> {
    templates.iter().find_map(|template| fill(template, fields))
}

fn fill(template: &str, fields: &BTreeMap<String, String>) -> Option<String> {
    let mut pieces = template.split('{');
    let mut text = pieces.next()?.to_string();
    for piece in pieces {
        let (placeholder, literal) = piece.split_once('}')?;
        text += &expand(placeholder, fields)?;
        text += literal;
    }
    Some(text)
}

fn expand(placeholder: &str, fields: &BTreeMap<String, String>) -> Option<String> {
    if let Some(name) = placeholder.strip_prefix('#') {
        return Some(without_numbers(fields.get(name)?));
    }
    match placeholder.split_once('=') {
        Some((name, wanted)) => fields.get(name).filter(|value| *value == wanted).cloned(),
        None => fields.get(placeholder).cloned(),
    }
}
