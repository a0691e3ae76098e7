//! Tokens against cross-site request forgery: where a server offers one, and where it expects it back.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use base::names::mentions_csrf;
use percent_encoding::percent_decode_str;
use regex::Regex;

use crate::engine::file::template::{plain_text, scalar_fields};
use crate::engine::judging::answers::ApiResponse;

/// A server ignores those that it does not know, so no write is needed to find the right one.
const USUAL_HEADERS: [&str; 4] = ["X-CSRFToken", "X-CSRF-Token", "X-XSRF-TOKEN", "CSRF-Token"];
/// These cookies go into one header only. Laravel would take another one for the decrypted token.
const COOKIE_HEADERS: [(&str, &str); 2] = [("csrftoken", "X-CSRFToken"), ("XSRF-TOKEN", "X-XSRF-TOKEN")];

/// Whether a request was refused for the lack of a valid token.
pub(crate) fn is_refusal(response: &ApiResponse) -> bool {
    response.status == 419 || (matches!(response.status, 400 | 401 | 403 | 422) && mentions_csrf(&response.text))
}

/// Whether the response from `path` has a token anywhere.
pub(crate) fn is_offered(path: &str, response: &ApiResponse) -> bool {
    response.cookies().any(is_token) || in_head(response).is_some() || in_body(path, response).is_some()
}

pub(crate) fn in_head(response: &ApiResponse) -> Option<String> {
    USUAL_HEADERS.iter().find_map(|name| response.headers(name).next()).map(String::from)
}

pub(crate) fn in_body(path: &str, response: &ApiResponse) -> Option<String> {
    if !response.is_success() {
        return None;
    }
    let mut texts = Vec::from_iter(scalar_fields(&response.json).into_iter().map(|(name, it)| (name, plain_text(&it))));
    if !response.json.is_object() {
        texts.push((String::new(), response.text.trim().trim_matches('"').into()));
    }
    texts.retain(|(name, text)| is_token((&format!("{path} {name}"), text)) && !text.contains([' ', '<', '\n']));
    // Beside the token, there may be the names of its header and its field.
    let best = texts.into_iter().max_by_key(|(name, text)| (name.to_lowercase().ends_with("token"), text.len()));
    best.map(|(_, text)| text).or_else(|| in_page(&response.text))
}

fn in_page(html: &str) -> Option<String> {
    static NAME: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(r#"(?i)\bname=["'](_token|[\w-]*[cx]srf([\w-]*token)?)["']"#).expect("a valid pattern")
    });
    static VALUE: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(r#"\b(?:content|value)=["']([^"']+)"#).expect("a valid pattern"));
    let tags = html.split(['<', '>']).filter(|tag| tag.starts_with("meta") || tag.starts_with("input"));
    let value = tags.filter(|tag| NAME.is_match(tag)).find_map(|tag| VALUE.captures(tag))?;
    Some(html_escape::decode_html_entities(&value[1]).into())
}

/// The header lines that return the token. `fetched` is one from outside the cookies, which then hold
/// only its secret. `declared` has the names of further headers.
pub(crate) fn header_lines(cookies: &[(&str, &str)], fetched: Option<&str>, declared: &[String]) -> Vec<String> {
    let mut lines = BTreeMap::new();
    let mut add = |names: &[&str], token: &str| {
        for name in names.iter().copied().chain(declared.iter().map(String::as_str)) {
            lines.entry(name.to_ascii_lowercase()).or_insert_with(|| format!("{name}: {token}"));
        }
    };
    let decoded = |value: &str| percent_decode_str(value).decode_utf8_lossy().into_owned();
    let mut others = Vec::from_iter(cookies.iter().copied().filter(|cookie| is_token(*cookie)));
    for (cookie, header) in COOKIE_HEADERS {
        if let Some((_, value)) = cookies.iter().find(|(name, _)| *name == cookie) {
            add(&[header], &decoded(value));
            others.clear();
        }
    }
    if let Some(token) = fetched {
        add(&USUAL_HEADERS, token);
    }
    others.sort_by_key(|(name, _)| !name.to_lowercase().ends_with("token"));
    if let Some((name, value)) = others.first() {
        let namesake = format!("X-{}", base::names::words(name).join("-").trim_start_matches("x-"));
        add(&USUAL_HEADERS, &decoded(value));
        add(&[&namesake], &decoded(value));
    }
    lines.into_values().collect()
}

/// The token for a refresh does not fit other requests.
fn is_token((name, value): (&str, &str)) -> bool {
    mentions_csrf(name) && !name.contains("refresh") && !value.is_empty()
}
