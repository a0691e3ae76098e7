//! What a recorded page says about the next request: its title, and what its form would send.

use html_escape::decode_html_entities;

use super::entry::Entry;
use super::multipart::substitute_file;
use crate::html::{self, Markup, Tag};
use crate::request::{Part, literal};

const CONTROLS: [&str; 5] = ["button", "input", "option", "select", "textarea"];

/// A control of a form, with the text up to the next tag.
struct Control<'a> {
    tag: &'a Tag,
    text: String,
}

/// The text between the `title` tags, as the page has it.
pub(super) fn title(html: &str) -> Option<&str> {
    Some(html.split_once("<title>")?.1.split_once("</title>")?.0.trim())
}

/// What the page's multipart form for `url` would send, with made-up texts and files.
pub(super) fn submitted_form(page: &Entry, url: &str) -> Option<Vec<Part>> {
    const MULTIPART: &str = "multipart/form-data";
    let is_the_form = |part: &Markup| {
        let Markup::Start(tag) = part else { return false };
        let is_multipart = tag.get("enctype").as_deref() == Some(MULTIPART);
        is_multipart && page.resolve(&tag.get("action").unwrap_or_default()).as_deref() == Some(url)
    };
    let markup = page.content.contains(MULTIPART).then(|| html::parse(&page.content))?;
    let controls = controls(&markup[markup.iter().position(is_the_form)? + 1..]);
    let mut parts = Vec::new();
    let mut has_button = false;
    for (at, Control { tag, text }) in controls.iter().enumerate() {
        let Some(name) = tag.get("name").filter(|_| tag.get("disabled").is_none()) else { continue };
        let value = tag.get("value").or((tag.name == "textarea").then(|| text.clone())).unwrap_or_default();
        let default_type = if tag.name == "button" { "submit" } else { &tag.name };
        let value = match tag.get("type").as_deref().unwrap_or(default_type) {
            "file" => {
                parts.push(substitute_file(&name));
                continue;
            }
            "submit" if !std::mem::replace(&mut has_button, true) => value,
            "checkbox" | "radio" if tag.get("checked").is_some() => tag.get("value").unwrap_or("on".into()),
            "submit" | "button" | "reset" | "checkbox" | "radio" => continue,
            "select" => chosen_option(&controls[at + 1..]),
            _ if !value.is_empty() => value,
            "number" => "1".into(),
            "email" => "test@example.com".into(),
            "text" | "input" | "textarea" => "test".into(),
            _ => value,
        };
        parts.push(Part::field(name, literal(&value)));
    }
    Some(parts)
}

/// The controls up to the end of the form.
fn controls(markup: &[Markup]) -> Vec<Control<'_>> {
    let mut controls = Vec::new();
    for (at, part) in markup.iter().enumerate() {
        match part {
            Markup::End { name } if name == "form" => break,
            Markup::Start(tag) if CONTROLS.contains(&&*tag.name) => {
                let text = if let Some(Markup::Text(text)) = markup.get(at + 1) { text.trim() } else { "" };
                controls.push(Control { tag, text: decode_html_entities(text).into_owned() });
            }
            _ => {}
        }
    }
    controls
}

/// The selected option, or else the first that has a value.
fn chosen_option(controls: &[Control<'_>]) -> String {
    let options = controls.iter().take_while(|it| it.tag.name == "option");
    let values = options.map(|it| (it.tag.get("selected").is_none(), it.tag.get("value").unwrap_or(it.text.clone())));
    let chosen = values.filter(|(_, value)| !value.is_empty()).min_by_key(|(is_other, _)| *is_other);
    chosen.map(|(_, value)| value).unwrap_or_default()
}
