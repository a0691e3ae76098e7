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
    let prefix = literal_prefix(pattern);
    let mut found = Vec::new();
    let mut from = 0;
    // A search for plain text is many times faster than the regular expression.
    while found.len() < limit
        && let Some(skipped) = text.get(from..).and_then(|rest| rest.find(prefix))
        && let Some(captures) = regex.captures_at(text, from + skipped)
    {
        found.push(captures.get(group).map_or("", |group| group.as_str()));
        let whole = captures.get(0).map_or(from..from, |whole| whole.range());
        let next_char = text[whole.end..].chars().next().map_or(1, char::len_utf8);
        from = whole.end + if whole.is_empty() { next_char } else { 0 };
    }
    found
}

/// Text with which every match begins.
fn literal_prefix(pattern: &str) -> &str {
    let end = pattern.find(|c| r"\.+*?()[]{}^$".contains(c)).unwrap_or(pattern.len());
    let mut prefix = pattern[..end].chars();
    if pattern[end..].starts_with(['*', '?', '{']) || pattern[end..].starts_with("+?") {
        prefix.next_back();
    }
    if pattern.contains('|') { "" } else { prefix.as_str() }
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
    fn skipping_to_the_prefix_changes_no_match() {
        let text = "ab id=1, aid=22 b idd=3 é";
        for pattern in [r"id=\d+", "idd?=", "ab*", "x|b", r"\bid", "d{0,2}=", "", "é", "^a", "a(?i)B", "id+"] {
            let expected = Vec::from_iter(Regex::new(pattern).unwrap().find_iter(text).map(|found| found.as_str()));
            assert_eq!(regex_matches(pattern, Some(0), text, usize::MAX), expected, "{pattern}");
        }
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
