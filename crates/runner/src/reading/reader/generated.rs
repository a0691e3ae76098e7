//! Fills in `{secret.NAME}`: a throwaway password, which is the same wherever the plan names it.

use std::collections::BTreeMap;

use plan::Document;
use plan::template::{DoubledBraces, Template};

use crate::run_folder::secrets::generated_secret;

/// The text with the value of each `{secret.NAME}`. The values are added to `used`.
pub(super) fn fill_text(text: &str, used: &mut Vec<String>) -> String {
    let mut out = String::new();
    Template::parse(text, DoubledBraces::Literal, |found| found.name().strip_prefix("secret.").map(generated_secret))
        .render(&mut out, |out, value| {
            out.push_str(value);
            used.push(value.clone());
        });
    out
}

/// Fills in the secrets of a plan, also in `extra_sections`. Returns the original text of each
/// changed setting.
pub(super) fn fill(document: &mut Document, extra_sections: &[&str]) -> BTreeMap<String, String> {
    let mut originals = BTreeMap::new();
    let mut used = Vec::new();
    document.edit_strings(&mut |setting, _, text| {
        let takes_secrets =
            |(section, _)| ["system", "client", "fixture"].iter().chain(extra_sections).any(|it| *it == section);
        if text.contains("{secret.") && setting.split_once('.').is_some_and(takes_secrets) {
            let filled = fill_text(text, &mut used);
            originals.insert(setting.to_string(), std::mem::replace(text, filled));
        }
    });
    used.iter().for_each(|value| document.root().add_secret(value));
    originals
}

/// Puts the placeholders back, so that the plan can be stored.
pub(super) fn restore(document: &mut Document, mut originals: BTreeMap<String, String>) {
    document.edit_strings(&mut |setting, _, text| {
        if let Some(original) = originals.remove(setting) {
            *text = original;
        }
    });
}
