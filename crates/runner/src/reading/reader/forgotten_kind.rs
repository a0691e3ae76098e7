//! Recognizes a section that has the settings of one kind, and does not name it. It was read as the
//! default kind, so its errors and those of other sections would mislead. A single setting of another
//! kind gets that kind as its help.

use plan::reference::Section;
use plan::{Diagnostic, Diagnostics, Document};

use crate::registry::Registry;

/// Each section whose kind has a default, and the key that names the kind.
const SELECTORS: [(&str, &str); 3] = [("workload", "kind"), ("client", "kind"), ("load", "profile")];

/// One error for each forgotten kind if there is any, or else `errors`.
pub(super) fn explain(registry: &Registry, document: &Document, errors: Diagnostics) -> Diagnostics {
    let find = |&(path, selector): &(&str, &str)| forgotten(registry, document, path, selector, &errors);
    let list = Vec::from_iter(SELECTORS.iter().filter_map(find));
    if !list.is_empty() {
        return Diagnostics { list };
    }
    let with_kinds = |error: Diagnostic| match other_kinds_help(registry, document, &error) {
        Some(help) => Diagnostic { help, ..error },
        None => error,
    };
    Diagnostics { list: errors.list.into_iter().map(with_kinds).collect() }
}

/// A closed loop has no `rate`. That `[objectives]` has one is no help.
fn other_kinds_help(registry: &Registry, document: &Document, error: &Diagnostic) -> Option<String> {
    if !error.unknown_key.as_ref()?.is_known_elsewhere {
        return None;
    }
    SELECTORS.iter().find_map(|&(path, selector)| {
        let key = document.root().table(path)?.keys().into_iter().find(|key| is_about_unknown_key(error, path, key))?;
        let kinds = Vec::from_iter(fitting_kinds(registry, path, &[key]).iter().map(|kind| format!("`{kind}`")));
        (!kinds.is_empty()).then(|| format!("it works only with another `{selector}`: {}", kinds.join(", ")))
    })
}

fn forgotten(
    registry: &Registry,
    document: &Document,
    path: &str,
    selector: &str,
    errors: &Diagnostics,
) -> Option<Diagnostic> {
    if document.has(&format!("{path}.{selector}")) {
        return None;
    }
    // It has no default where the system leaves no choice.
    let effective = document.effective_plan().document();
    let default: String = effective.root().table(path)?.get(selector)?;
    let keys = document.root().table(path)?.keys();
    let (key, error) = keys.iter().find_map(|key| Some((key, unknown_key_error(errors, path, key)?)))?;
    let kinds = fitting_kinds(registry, path, &keys);
    if kinds.is_empty() || kinds.contains(&default.as_str()) {
        return None;
    }
    let lines = Vec::from_iter(kinds.iter().map(|kind| format!("`{selector} = \"{kind}\"`")));
    Some(Diagnostic {
        message: format!("`[{path}]` has no `{selector}`, and the default, `{default}`, takes no `{key}`"),
        help: format!("add {} to `[{path}]`", lines.join(" or ")),
        ..error.clone()
    })
}

fn unknown_key_error<'e>(errors: &'e Diagnostics, path: &str, key: &str) -> Option<&'e Diagnostic> {
    errors.list.iter().find(|error| is_about_unknown_key(error, path, key))
}

fn is_about_unknown_key(error: &Diagnostic, path: &str, key: &str) -> bool {
    error.unknown_key.as_ref().is_some_and(|unknown| unknown.section == path && unknown.key == key)
}

/// The kinds that take all of these keys.
fn fitting_kinds(registry: &Registry, path: &str, keys: &[&str]) -> Vec<&'static str> {
    let sections = registry.sections();
    let of_path = || sections.iter().filter(|section| section.path == path);
    let mut kinds = Vec::new();
    for (_, kind) in of_path().filter_map(|section| section.when) {
        let mut own = Vec::from_iter(of_path().filter(|it| it.when.is_none_or(|(_, name)| name == kind)).copied());
        // A driver declares some of its keys only as sections.
        own.extend(registry.drivers.iter().filter(|it| it.name == kind).flat_map(|it| (it.sections)()));
        let is_declared = |key: &&str| own.iter().any(|section| declares(section, path, key));
        if keys.iter().all(is_declared) && !kinds.contains(&kind) {
            kinds.push(kind);
        }
    }
    kinds
}

fn declares(section: &Section, path: &str, key: &str) -> bool {
    if section.path == path {
        return section.fields.iter().any(|field| field.key == key);
    }
    section.path.trim_end_matches("[]") == format!("{path}.{key}")
}
