//! The values in a response's headers that a later request may send: cookies, the ids in
//! `Location`, and the values of other headers.

use super::entry::Entry;
use super::takes::Source;
use crate::pattern::pattern;
use crate::request::{decode, split_url};
use crate::toml::{Settings, Value};
use crate::values::is_token;

const NEXT_PAGE: &str = r#"<([^>]+)>; *rel="next""#;

/// An extractor that looks at the header lines.
pub(super) fn in_headers(pattern: &str) -> Settings {
    Settings::of("regex", format!("(?im){pattern}")).with("in", "headers")
}

/// Each value with its source. A step sees the cookies of its redirects, but not their headers.
pub(super) fn values(chain: &[Entry], step: usize) -> Vec<(String, Source)> {
    let last = &chain[chain.len() - 1];
    let source = |name: &str, extractor: Value| Source::new(step, name, extractor);
    let mut found = Vec::new();
    // Scripts decode a cookie before they send it elsewhere, or take its quotes off.
    for (name, value) in chain.iter().flat_map(Entry::set_cookies) {
        let cookie = source(name, format!("cookie {name}").into());
        let is_encoded = value.contains('%') && !value.contains('+');
        found.extend(is_encoded.then(|| (decode(value), Source { is_encoded, ..cookie.clone() })));
        found.push((value.into(), cookie));
    }
    for (name, value) in last.set_cookies().filter(|(_, value)| value.starts_with('"')) {
        let extractor = in_headers(&format!(r#"^set-cookie: {}="([^"]+)""#, regex::escape(name)));
        found.push((value.trim_matches('"').into(), source(name, extractor.into())));
    }
    for (name, value) in &last.headers {
        let lower = name.to_ascii_lowercase();
        if !matches!(&*lower, "set-cookie" | "location" | "content-length" | "content-type") {
            found.push((value.clone(), source(&lower, format!("header {name}").into())));
        }
    }
    let location = last.header_values("location").next().unwrap_or_default();
    let link = last.resolve(location).and_then(|url| Some(split_url(&url)?.1)).filter(|_| location.contains('?'));
    found.extend(link.map(|target| (target, source("location", "header Location".into()))));
    found.extend(location_values(last).into_iter().map(|(value, name, pattern)| {
        let source = source(&name, in_headers(&format!("^location: {pattern}")).into());
        let is_encoded = value.contains('%');
        (if is_encoded { decode(value) } else { value.into() }, Source { is_encoded, ..source })
    }));
    found.extend(
        next_page(last).map(|target| (target, source("next", in_headers(&format!("^link:.*{NEXT_PAGE}")).into()))),
    );
    found
}

/// The target of the next page, as `Link` names it.
fn next_page(entry: &Entry) -> Option<String> {
    let link = entry.header_values("link").find_map(|line| pattern!(NEXT_PAGE).captures(line))?;
    Some(split_url(&entry.resolve(&link[1])?)?.1)
}

/// The ids and tokens in `Location`, each with a name and a pattern that finds it there.
pub(super) fn location_values(entry: &Entry) -> Vec<(&str, String, String)> {
    let location = entry.header_values("location").next().unwrap_or_default();
    let (path, parameters) = location.split_once(['?', '#']).unwrap_or((location, ""));
    let path = path.split_once("//").map_or(path, |(_, rest)| rest.trim_start_matches(|c| c != '/'));
    let segments = Vec::from_iter(path.trim_end_matches('/').rsplit('/'));
    let mut values = Vec::new();
    for (from_end, segment) in segments.iter().enumerate() {
        if is_token(segment) || segment.parse::<u64>().is_ok() || (from_end == 0 && entry.status == 201) {
            let pattern = format!(r"(?:[^?#\s]*/)?([^/?#\s]+){}/?(?:[?#\s]|$)", r"/[^/?#\s]+".repeat(from_end));
            values.push((*segment, format!("{}_id", segments.get(from_end + 1).unwrap_or(&"")), pattern));
        }
    }
    for (name, value) in parameters.split(['&', '#']).filter_map(|pair| pair.split_once('=')) {
        if is_token(value) || value.parse::<u64>().is_ok() {
            values.push((value, name.into(), format!(r".*[?&#]{}=([^&#\s]+)", regex::escape(name))));
        }
    }
    values.retain(|(value, ..)| !value.is_empty());
    values
}
