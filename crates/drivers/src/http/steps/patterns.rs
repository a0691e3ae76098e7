//! Finds the matches of regular expressions and CSS selectors. Each thread compiles a pattern once.

use std::borrow::Cow;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use html_escape::decode_html_entities;
use lol_html::html_content::{Element, TextChunk};
use lol_html::{ElementContentHandlers, HtmlRewriter, Selector, Settings};
use regex::Regex;

/// Compiled patterns by their text; `None` for an invalid one. They come from the plan, so there
/// are few.
type PatternCache<T> = RefCell<BTreeMap<String, Option<Rc<T>>>>;

thread_local! {
    static REGEXES: PatternCache<Regex> = PatternCache::default();
    static SELECTORS: PatternCache<Selector> = PatternCache::default();
}

fn compiled<T: std::str::FromStr>(cache: &PatternCache<T>, pattern: &str) -> Option<Rc<T>> {
    if let Some(cached) = cache.borrow().get(pattern) {
        return cached.clone();
    }
    cache.borrow_mut().entry(pattern.into()).or_insert(pattern.parse().ok().map(Rc::new)).clone()
}

/// One group of each of the first `limit` matches; by default the first group, or else the whole
/// match.
pub(super) fn regex_matches<'t>(pattern: &str, group: Option<usize>, text: &'t str, limit: usize) -> Vec<&'t str> {
    let Some(regex) = REGEXES.with(|cache| compiled(cache, pattern)) else { return Vec::new() };
    let group = group.unwrap_or(usize::from(regex.captures_len() > 1));
    regex.captures_iter(text).take(limit).map(|found| found.get(group).map_or("", |group| group.as_str())).collect()
}

pub(super) fn is_match(pattern: &str, text: &str) -> bool {
    REGEXES.with(|cache| compiled(cache, pattern)).is_some_and(|regex| regex.is_match(text))
}

/// An attribute of each of the first `limit` elements that match and have it. Without an attribute,
/// their text, with white space collapsed.
pub(super) fn css_matches(selector: &str, attribute: &str, html: &str, limit: usize) -> Vec<String> {
    const CHUNK_BYTES: usize = 4096;
    let Some(selector) = SELECTORS.with(|cache| compiled(cache, selector)) else { return Vec::new() };
    let found = RefCell::new(Vec::<String>::new());
    let mut handlers = ElementContentHandlers::default().element(|element: &mut Element<'_, '_>| {
        let value = if attribute.is_empty() { Some(String::new()) } else { element.get_attribute(attribute) };
        found.borrow_mut().extend(value);
        Ok(())
    });
    if attribute.is_empty() {
        handlers = handlers.text(|text: &mut TextChunk<'_>| {
            // Scripts have no entities, so their `&` must survive the decoding below.
            let is_raw = !text.text_type().allows_html_entities();
            let text = if is_raw { text.as_str().replace('&', "&amp;").into() } else { Cow::from(text.as_str()) };
            found.borrow_mut().last_mut().into_iter().for_each(|last| last.push_str(&text));
            Ok(())
        });
    }
    let settings =
        Settings::new().with_strict(false).append_element_content_handler((Cow::Borrowed(&*selector), handlers));
    let mut parser = HtmlRewriter::new(settings, |_: &[u8]| {});
    // The text of an element is complete when the next one has begun.
    let enough = limit.saturating_add(usize::from(attribute.is_empty()));
    let mut chunks = html.as_bytes().chunks(CHUNK_BYTES);
    if chunks.all(|chunk| parser.write(chunk).is_ok() && found.borrow().len() < enough) {
        let _ = parser.end();
    }
    let decode = |value: &String| match attribute {
        "" => Vec::from_iter(decode_html_entities(value).split_ascii_whitespace()).join(" "),
        _ => decode_html_entities(value).into_owned(),
    };
    found.take().iter().take(limit).map(decode).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_match_gives_its_first_group_unless_another_is_named() {
        let text = "id=1, city=Köln id=22";
        assert_eq!(regex_matches(r"id=(\d+)", None, text, usize::MAX), ["1", "22"]);
        assert_eq!(regex_matches(r"id=(\d+)", Some(0), text, 1), ["id=1"]);
        assert_eq!(regex_matches(r"city=\w+", None, text, 1), ["city=Köln"]);
        assert_eq!(regex_matches(r"(?-u)city=\w+", None, text, 1), ["city=K"]);
        assert!(is_match("(?i)KÖLN|Bonn", text) && !is_match("Bonn", text));
    }

    #[test]
    fn selectors_give_attributes_and_text_as_a_browser_reads_them() {
        let html = "<!-- <a href=no> --><h1>Tea &amp;\n <b>more</b></h1><ul><li><a>x</a><li><A HREF='?a=1&amp;b'>y</A></ul>\
                    <script>a &amp;&& '<a href=no>'</script>";
        assert_eq!(css_matches("h1", "", html, 1), ["Tea & more"]);
        assert_eq!(css_matches("ul a", "href", html, 9), ["?a=1&b"]);
        assert_eq!(css_matches("li", "", html, 9), ["x", "y"]);
        assert_eq!(css_matches("script", "", html, 9), ["a &amp;&& '<a href=no>'"]);
    }
}
