//! Reads recorded pages: their form controls, their hidden fields, and the text that they show.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use html_escape::decode_html_entities;
use lol_html::html_content::TextType;
use lol_html::{HtmlRewriter, Settings, doc_comments, doc_text, element, end_tag};

/// These do not end a line. So a row of a table is one line.
const INLINE_TAGS: [&str; 12] = ["a", "b", "code", "em", "i", "input", "label", "small", "span", "strong", "td", "th"];

/// A part of a page. Entities are not decoded.
pub(crate) enum Markup {
    Start(Tag),
    End {
        name: String,
    },
    Comment,
    /// All text between two other parts. The content of scripts and styles is none.
    Text(String),
}

/// The start tag of an element.
pub(crate) struct Tag {
    /// In lower case.
    pub name: String,
    pub attributes: Vec<(String, String)>,
}

impl Tag {
    /// The decoded value of an attribute.
    pub(crate) fn get(&self, name: &str) -> Option<String> {
        let (_, value) = self.attributes.iter().find(|(known, _)| known == name)?;
        Some(decode_html_entities(value).into_owned())
    }

    /// The attribute that has the value, if this is a hidden input or a `meta` tag.
    pub(crate) fn hidden_attribute(&self) -> Option<&'static str> {
        match &*self.name {
            "meta" => Some("content"),
            "input" if self.has_type("hidden") => Some("value"),
            _ => None,
        }
    }

    fn has_type(&self, kind: &str) -> bool {
        self.get("type").is_some_and(|it| it.eq_ignore_ascii_case(kind))
    }
}

/// The parts of a page, in order.
pub(crate) fn parse(html: &str) -> Vec<Markup> {
    let parts = Rc::new(RefCell::new(Vec::new()));
    let on_element = element!("*", |element| {
        let attributes = element.attributes().iter().map(|it| (it.name(), it.value())).collect();
        parts.borrow_mut().push(Markup::Start(Tag { name: element.tag_name(), attributes }));
        if !element.can_have_content() {
            return Ok(());
        }
        let parts = Rc::clone(&parts);
        element.on_end_tag(end_tag!(move |end| {
            parts.borrow_mut().push(Markup::End { name: end.name() });
            Ok(())
        }))
    });
    let on_comment = doc_comments!(|_| {
        parts.borrow_mut().push(Markup::Comment);
        Ok(())
    });
    let on_text = doc_text!(|chunk| {
        let mut parts = parts.borrow_mut();
        match parts.last_mut() {
            _ if matches!(chunk.text_type(), TextType::ScriptData | TextType::RawText) => {}
            Some(Markup::Text(text)) => text.push_str(chunk.as_str()),
            _ => parts.push(Markup::Text(chunk.as_str().into())),
        }
        Ok(())
    });
    let settings = Settings::new()
        .with_strict(false)
        .append_element_content_handler(on_element)
        .append_document_content_handler(on_comment)
        .append_document_content_handler(on_text);
    let mut parser = HtmlRewriter::new(settings, |_: &[u8]| {});
    // A page that cannot be read to its end gives the parts before that.
    let _ = parser.write(html.as_bytes()).and_then(|()| parser.end());
    parts.take()
}

/// The start tags of a page.
pub(crate) fn tags(html: &str) -> impl Iterator<Item = Tag> {
    let parts = if html.contains('<') { parse(html) } else { Vec::new() };
    parts.into_iter().filter_map(|part| if let Markup::Start(tag) = part { Some(tag) } else { None })
}

/// The values of the hidden inputs and the `meta` tags of a page, by their names.
pub fn hidden_fields(html: &str) -> BTreeMap<String, Vec<String>> {
    let mut all: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for (name, value) in tags(html).filter_map(|tag| tag.get("name").zip(tag.get(tag.hidden_attribute()?))) {
        all.entry(name).or_default().push(value);
    }
    all
}

/// The names of the inputs for passwords in a page.
pub fn password_fields(html: &str) -> impl Iterator<Item = String> {
    // Most pages have none, and need not be parsed.
    let html = if html.contains("password") { html } else { "" };
    tags(html).filter(|tag| tag.name == "input" && tag.has_type("password")).filter_map(|tag| tag.get("name"))
}

/// The visible lines of a page, or of plain text.
pub fn lines(html: &str) -> Vec<String> {
    let mut text = String::new();
    for (index, part) in parse(html).iter().enumerate() {
        match part {
            Markup::Text(plain) if index == 0 => text += plain,
            Markup::Text(piece) => text += &piece.replace('\n', " "),
            Markup::Start(Tag { name, .. }) | Markup::End { name } if INLINE_TAGS.contains(&&**name) => text.push(' '),
            _ => text.push('\n'),
        }
    }
    let text = decode_html_entities(&text);
    text.lines().map(|line| Vec::from_iter(line.split_whitespace()).join(" ")).filter(|it| !it.is_empty()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_are_read_as_a_browser_reads_them() {
        let html = r#"<!-- <input type=hidden name=old value=1> -->
            <INPUT data-if="a > b" TYPE=Hidden name = 't' value="a&amp;b">
            <meta name=t content=c><input name=shown value=d><input type="password" name="secret">"#;
        assert_eq!(Vec::from_iter(hidden_fields(html)), [("t".into(), vec!["a&b".into(), "c".into()])]);
        assert_eq!(Vec::from_iter(password_fields(html)), ["secret"]);
    }

    #[test]
    fn a_row_is_one_line_and_scripts_show_nothing() {
        let html =
            "<h1 title='a > b'>Tea &amp;\n<b>more</b></h1>1 < 2<script>a<b</script><tr><td>Mug<td>3</tr>Sum<br>4";
        assert_eq!(lines(html), ["Tea & more", "1 < 2", "Mug 3", "Sum", "4"]);
        assert_eq!(lines("plain\ntext"), ["plain", "text"]);
    }
}
