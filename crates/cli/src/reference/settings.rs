//! Renders the sections of one page of settings. Settings that several sections share are
//! described in the first of them, and the others link to it.

use plan::reference::{Field, Section, markdown, table};

/// Fewer shared settings are repeated, because that is easier to read than a link.
const MIN_SHARED: usize = 3;

/// The sections in Markdown.
pub(super) fn render(sections: &[Section]) -> String {
    let mut page = String::new();
    for (index, section) in sections.iter().enumerate() {
        page += &render_section(section, &sections[..index]);
    }
    page
}

fn render_section(section: &Section, earlier: &[Section]) -> String {
    let first_use = |field: &Field| earlier.iter().position(|other| has_field(other, field));
    let mut own = section.fields.to_vec();
    let mut links = String::new();
    for (index, source) in earlier.iter().enumerate() {
        let (shared, rest): (Vec<Field>, Vec<Field>) =
            own.iter().copied().partition(|field| first_use(field) == Some(index));
        if shared.len() >= MIN_SHARED {
            let keys: Vec<&str> = shared.iter().map(|field| field.key).collect();
            links += &format!("Settings as in {}: `{}`.\n\n", link_to(source), keys.join("`, `"));
            own = rest;
        }
    }
    format!("{}{}{links}", introduction(section), table(&own))
}

/// Whether the section describes this setting in the same words.
fn has_field(section: &Section, field: &Field) -> bool {
    let texts = |field: &Field| [field.key, field.kind, field.default, field.about];
    section.fields.iter().any(|other| texts(other) == texts(field))
}

/// The heading of a section, and the text before its table.
fn introduction(section: &Section) -> String {
    markdown(&[Section { fields: &[], ..*section }])
}

/// A link to the heading of a section, with the anchor that GitHub and mdBook give it.
fn link_to(section: &Section) -> String {
    let text = introduction(section);
    let heading = text.lines().next().unwrap_or_default().trim_start_matches(['#', ' ']);
    let mut anchor = heading.to_lowercase().replace(' ', "-");
    anchor.retain(|letter| letter.is_alphanumeric() || "-_".contains(letter));
    format!("[{heading}](#{anchor})")
}

#[cfg(test)]
mod tests {
    use plan::reference::field;

    use super::*;

    const CA: Field = field("ca", "a file", "none", "whom to trust");
    const CERT: Field = field("cert", "a file", "none", "the certificate");
    const KEY: Field = field("key", "a file", "none", "its key");
    const USER: Field = field("user", "text", "none", "who logs in");
    const ROOT_USER: Field = field("user", "text", "root", "who logs in");

    #[test]
    fn only_equal_settings_are_replaced_by_a_link() {
        let first =
            Section { path: "client", when: Some(("kind", "http")), about: "one", fields: &[CA, CERT, KEY, USER] };
        let second = Section { path: "other", when: None, about: "two", fields: &[CA, CERT, KEY, ROOT_USER] };
        let page = render(&[first, second]);
        assert_eq!(page.matches("whom to trust").count(), 1, "{page}");
        assert_eq!(page.matches("who logs in").count(), 2, "{page}");
        assert!(page.ends_with("(#client-with-kind--http): `ca`, `cert`, `key`.\n\n"), "{page}");
    }
}
