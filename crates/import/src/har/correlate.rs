//! Correlation: a value that a request sends, and that an earlier response had, becomes a `take`.
//!
//! Only tokens and ids are correlated; other values match by chance too often. The source is the
//! latest response with the value. Extractors are preferred in this order: hidden input, JSON,
//! header, cookie, link, preceding text.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use base::names::is_id;
use plan::secret::names_credential;
use regex::{Captures, Regex};
use serde_json::Value as Json;

use super::body::{body_values, nth};
use super::entry::Entry;
use super::search::SearchedText;
use super::takes::{Source, Takes};
use super::{graphql, headers, json};
use crate::request::{Body, FORM_TYPE, HttpRequest, decode, pack_call};
use crate::toml::{Settings, Value};
use crate::values::{file_contents, is_code, is_redacted, is_route, is_token, kind_of, may_be_token, may_have_values};

/// An XML element that has only text.
pub(super) static XML_VALUE: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r"(<(?:[\w.-]+:)?([\w.-]+)[^<>]*>)([^<>]+)").expect("a valid pattern"));

/// An escape of a URL or of JSON, or a word that may end in an id.
static WORD: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r"%(?:25)*\w\w|\\u\w{4}|\\.|[a-zA-Z\d-]+").expect("a valid pattern"));

/// The lengths of the ids that are found inside other text. Shorter ones are there by chance.
const EMBEDDED_ID_BYTES: std::ops::RangeInclusive<usize> = 6..=64;

/// A shorter name of a kind of object may end another by chance.
const MIN_KIND_BYTES: usize = 4;

/// How many of the latest responses are searched as text.
const SEARCHED_PAGES: usize = 10;

/// The headers in which a response names the version of its object.
const VALIDATORS: [&str; 2] = ["ETag", "Last-Modified"];

/// Whether a header of a request may have a value from a response. `Cookie` and `Referer` have their own rules.
pub(super) fn is_correlated_header(name: &str) -> bool {
    may_have_values(name) && !name.eq_ignore_ascii_case("cookie") && !name.eq_ignore_ascii_case("referer")
}

/// The final response of a step.
struct Response<'a> {
    entry: &'a Entry,
    body: SearchedText<'a>,
    head: SearchedText<'a>,
    json: OnceCell<Json>,
}

/// The steps whose responses had one version.
#[derive(Default)]
struct VersionSources<'a> {
    latest: usize,
    latest_by_target: BTreeMap<&'a str, usize>,
}

#[derive(Default)]
pub(super) struct Correlator<'a> {
    /// The final response of each step so far.
    responses: Vec<Response<'a>>,
    /// By the header and its value.
    versions: BTreeMap<(&'static str, String), VersionSources<'a>>,
    /// By value.
    sources: BTreeMap<String, Source>,
    /// By name and value. Small ids are equal by chance, so a field of the same name comes first.
    named_sources: BTreeMap<(String, String), Source>,
    /// The short ids of JSON, by value and by the kind of their object.
    ids: BTreeMap<String, BTreeMap<String, Source>>,
    /// The kinds of the ids in the last request for which only other kinds had a source.
    pub guessed_ids: Vec<String>,
    /// Values that the user typed. A response that echoes one is not its source.
    typed: BTreeSet<String>,
    pub takes: Takes,
}

impl<'a> Correlator<'a> {
    /// Replaces the values of the next step's request that earlier responses had.
    pub(super) fn replace_in(&mut self, request: &mut HttpRequest) {
        let target = request.target.clone();
        let is_read = request.method == "GET";
        let is_form = request.header("content-type").is_some_and(|kind| kind.starts_with(FORM_TYPE));
        request.target = self.target(&target);
        for (name, value) in &mut request.headers {
            let taken = match &*name.to_ascii_lowercase() {
                "if-match" | "if-none-match" | "if-range" => self.validator("ETag", value, &target, is_read),
                "if-modified-since" | "if-unmodified-since" => self.validator("Last-Modified", value, &target, is_read),
                lower if is_correlated_header(lower) => {
                    let (scheme, token) = value.split_at(value.rfind(' ').map_or(0, |space| space + 1));
                    let taken = self.placeholder(if lower == "authorization" { "token" } else { name }, token);
                    Some(taken.map_or_else(|| self.embedded_ids(value), |taken| format!("{scheme}{taken}")))
                }
                "referer" => Some(self.embedded_ids(value)),
                _ => None,
            };
            taken.into_iter().for_each(|taken| *value = taken);
        }
        let mut field = |name: &str, value: &mut String| {
            let is_json = value.starts_with(['{', '[']) && serde_json::from_str::<Json>(value).is_ok();
            let taken = if is_json { Some(self.json(value)) } else { self.placeholder(name, value) };
            *value = taken.unwrap_or_else(|| self.embedded_ids(value));
        };
        match &mut request.body {
            Body::Form(fields) => fields.iter_mut().for_each(|(name, value)| field(name, value)),
            Body::Multipart(parts) => parts.iter_mut().for_each(|part| field(&part.name, &mut part.text)),
            Body::Text(text) if text.trim_start().starts_with(['{', '[']) => *text = self.json(text),
            Body::Text(text) if text.trim_start().starts_with('<') => *text = self.xml(text),
            Body::Text(text) if is_form => *text = self.query(text),
            Body::Text(text) => *text = self.embedded_ids(text),
            _ => {}
        }
    }

    /// The placeholder for the version that a conditional request names. Versions of different
    /// objects may be equal, so a response for the same target comes first.
    fn validator(&mut self, header: &'static str, value: &str, target: &str, is_read: bool) -> Option<String> {
        let sources = self.versions.get(&(header, value.into()))?;
        let step = sources.latest_by_target.get(target).copied().unwrap_or(sources.latest);
        // A read works without it, and a test system may lack the proxy that adds it.
        let optional = Settings::of("header", header).with("default", "").into();
        let extractor = if is_read { optional } else { format!("header {header}").into() };
        Some(self.take(Source::new(step, &header.to_ascii_lowercase(), extractor)))
    }

    fn target(&mut self, target: &str) -> String {
        if let Some(link) = self.sources.get(target).cloned() {
            return self.take(link);
        }
        let (path, query) = target.split_once('?').map_or((target, None), |(path, query)| (path, Some(query)));
        let mut segments: Vec<String> = path.split('/').map(String::from).collect();
        for (at, segment) in segments.iter_mut().enumerate() {
            let named = (format!("{}_id", path.split('/').nth(at.saturating_sub(1)).unwrap_or("")), segment.clone());
            if let Some(source) = self.named_sources.get(&named).cloned().or_else(|| self.id_of_kind(&named.0, segment))
            {
                *segment = self.take(source);
            } else if let Some((name, parameter)) = segment.split_once(';').filter(|(_, it)| it.contains('=')) {
                *segment =
                    format!("{name};{}", Vec::from_iter(parameter.split(';').map(|it| self.query(it))).join(";"));
            } else if is_route(segment) {
                *segment = self.in_json(segment).map_or_else(|| segment.clone(), |source| self.take(source));
            } else if is_token(segment) || segment.parse::<u64>().is_ok() {
                let parent = Vec::from_iter(path.split('/').take(at + 1)).join("/");
                let taken = self.link(path, at, r#"["?]"#).or_else(|| self.in_json(segment));
                let taken = taken.or_else(|| self.link(&parent, at, r#"["?/]"#)).map(|source| self.take(source));
                let value = decode(&segment.replace('+', "%2B"));
                *segment =
                    taken.or_else(|| self.placeholder("id", &value)).unwrap_or_else(|| self.embedded_ids(segment));
            } else if let Some(source) = self.named_token(segment) {
                *segment = self.take(source);
            } else {
                *segment = self.embedded_ids(segment);
            }
        }
        segments.join("/") + &query.map(|query| format!("?{}", self.query_of_link(path, query))).unwrap_or_default()
    }

    /// Like `query`. A value that has no better source may be in a link to the same path.
    fn query_of_link(&mut self, path: &str, query: &str) -> String {
        let parameter = |pair: &str| {
            let (name, value) = pair.split_once('=').unwrap_or_default();
            let is_unknown = !self.sources.contains_key(value) && !self.typed.contains(value);
            match (is_unknown && (is_id(name) || is_code(value))).then(|| self.in_query(path, name, value)).flatten() {
                Some(source) => format!("{name}={}", self.take(source)),
                None => self.query(pair),
            }
        };
        Vec::from_iter(query.split('&').map(parameter)).join("&")
    }

    fn query(&mut self, query: &str) -> String {
        let parameter = |pair: &str| {
            let Some((name, value)) = pair.split_once('=') else { return self.embedded_ids(pair) };
            let taken = self.placeholder(name, &decode(value));
            // A filter of PostgREST, like `id=eq.7`.
            let filter = || Some(format!("eq.{}", self.placeholder(name, &decode(value.strip_prefix("eq.")?))?));
            format!("{name}={}", taken.or_else(filter).unwrap_or_else(|| self.embedded_ids(value)))
        };
        Vec::from_iter(query.split('&').map(parameter)).join("&")
    }

    /// Replaces the ids inside a longer value, as in `doc4f7a9c21`, `user:1449164` or an encoded URL.
    fn embedded_ids(&mut self, text: &str) -> String {
        let mut out = String::new();
        let mut copied = 0;
        for file in file_contents(text) {
            out += &self.ids_in_words(&text[copied..file.start]);
            out += &text[file.clone()];
            copied = file.end;
        }
        out + &self.ids_in_words(&text[copied..])
    }

    fn ids_in_words(&mut self, text: &str) -> String {
        let replace = |found: &Captures<'_>| {
            let word = &found[0];
            let starts = word.len().saturating_sub(*EMBEDDED_ID_BYTES.end())..word.len();
            let splits = starts.filter_map(|at| word.split_at_checked(at));
            let mut splits = splits.take_while(|(prefix, id)| {
                EMBEDDED_ID_BYTES.contains(&id.len()) && !prefix.contains(|c: char| c.is_ascii_digit())
            });
            let known = splits.find_map(|(prefix, id)| {
                let is_generated = id.contains(|c: char| c.is_ascii_digit()) && !self.typed.contains(id);
                Some((prefix, self.sources.get(id).filter(|source| is_generated && is_id(&source.name))?.clone()))
            });
            known.map_or_else(|| word.to_string(), |(prefix, source)| format!("{prefix}{}", self.take(source)))
        };
        WORD.replace_all(text, replace).into_owned()
    }

    fn xml(&mut self, text: &str) -> String {
        let replace = |found: &Captures<'_>| {
            let taken = self.placeholder(&found[2], &html_escape::decode_html_entities(&found[3]));
            format!("{}{}", &found[1], taken.unwrap_or_else(|| self.embedded_ids(&found[3])))
        };
        XML_VALUE.replace_all(text, replace).into_owned()
    }

    fn json(&mut self, text: &str) -> String {
        // In GraphQL, the field says whose id it takes.
        let plain_id = graphql::first_field(text).map_or("id".into(), |field| format!("{field}Id"));
        let mut out = String::new();
        let mut copied = 0;
        for scalar in json::scalars(text) {
            let name = if scalar.name == "id" { &plain_id } else { scalar.name };
            let written = &text[scalar.range.clone()];
            out += &text[copied..scalar.range.start];
            out += &match self.source(name, &scalar.value(text)) {
                None if scalar.is_string => self.embedded_ids(written),
                None => written.into(),
                Some(source) if !scalar.is_string && self.is_json_string(&source) => {
                    pack_call(&format!("{{fn.add({}, 0)}}", self.take(source)))
                }
                Some(source) => self.take(source),
            };
            copied = scalar.range.end;
        }
        out + &text[copied..]
    }

    /// Whether a value has quotes in its response, which it would keep.
    fn is_json_string(&self, source: &Source) -> bool {
        let Value::Text(pointer) = &source.extractor else { return false };
        let Response { entry, json, .. } = &self.responses[source.step];
        let json = json.get_or_init(|| serde_json::from_str(&entry.content).unwrap_or_default());
        json.pointer(pointer).is_some_and(Json::is_string)
    }

    /// The placeholder for the value of the field `name`, if a response had it.
    pub(super) fn placeholder(&mut self, name: &str, value: &str) -> Option<String> {
        let source = self.source(name, value)?;
        Some(self.take(source))
    }

    /// Where a response had the value of the field `name`.
    fn source(&mut self, name: &str, value: &str) -> Option<Source> {
        if matches!(value, "" | "0" | "-1") || is_redacted(value) || self.typed.contains(value) {
            return None;
        }
        let fits = |source: &Source| {
            let is_alike =
                (is_id(name) && is_id(&source.name)) || (names_credential(name) && names_credential(&source.name));
            is_token(value)
                || is_alike
                || (is_code(value) && (name == source.name || (is_id(&source.name) && value.parse::<u64>().is_err())))
        };
        let is_deeper = |named: &Source| is_token(value) && self.sources[value].lists() < named.lists();
        let named = self.named_sources.get(&(name.into(), value.into())).filter(|it| !is_deeper(it)).cloned();
        let source = named.or_else(|| self.id_of_kind(name, value)).or_else(|| self.sources.get(value).cloned());
        let source = source.filter(fits).or_else(|| self.named_token(value)).or_else(|| self.in_text(name, value));
        if source.is_none() && (is_token(value) || is_code(value)) {
            self.typed.insert(value.into());
        }
        source
    }

    /// The source of a token that looks like a word, but that a response has called a token.
    fn named_token(&self, value: &str) -> Option<Source> {
        let is_word = may_be_token(value) && value.bytes().all(|byte| byte.is_ascii_alphabetic());
        self.sources.get(value).filter(|source| is_word && source.name.to_lowercase().ends_with("token")).cloned()
    }

    /// The source of a short id among the objects of the kind that its field names, like `productId`.
    fn id_of_kind(&mut self, name: &str, value: &str) -> Option<Source> {
        let kind = kind_of(name).filter(|_| is_id(name))?;
        let sources = self.ids.get(value)?;
        // An `orderLineId` is one of `lines`, and `addItemToOrder` returns an order.
        let ends_in = |whole: &str, end: &str| end.len() >= MIN_KIND_BYTES && whole.ends_with(end);
        let shorter = sources.iter().filter(|(known, _)| ends_in(&kind, known)).max_by_key(|(known, _)| known.len());
        let longer = sources.iter().filter(|(known, _)| ends_in(known, &kind)).min_by_key(|(_, source)| source.step);
        let related = shorter.or(longer).map(|(_, source)| source);
        let source = sources.get(&kind).or(related).or(sources.get("").filter(|_| sources.len() == 1)).cloned();
        self.guessed_ids.extend((source.is_none() && !is_code(value) && value.parse::<u64>().is_ok()).then_some(kind));
        source
    }

    fn take(&mut self, source: Source) -> String {
        self.takes.placeholder(source, self.responses.len())
    }

    fn latest_responses(&self) -> impl Iterator<Item = (usize, &Response<'a>)> {
        let latest = self.responses.iter().enumerate().rev().take(SEARCHED_PAGES);
        latest.filter(|(_, page)| page.entry.status < 400 && !page.entry.is_stream())
    }

    fn latest_pages(&self) -> impl Iterator<Item = (usize, &SearchedText<'a>)> {
        self.latest_responses().filter(|(_, page)| page.entry.is_html()).map(|(step, page)| (step, &page.body))
    }

    /// The source of an id, if that is JSON.
    fn in_json(&self, id: &str) -> Option<Source> {
        let is_json =
            |source: &&Source| matches!(&source.extractor, Value::Text(extractor) if extractor.starts_with('/'));
        self.sources.get(id).filter(is_json).filter(|source| is_id(&source.name)).cloned()
    }

    /// Finds the segment number `at` of a path in the links and forms of a page. `end` matches what
    /// follows the path.
    fn link(&self, path: &str, at: usize, end: &str) -> Option<Source> {
        let segments: Vec<&str> = path.split('/').collect();
        let pattern = |(index, segment): (usize, &&str)| match segment.parse::<u64>() {
            Ok(_) if index == at => r"(\d+)".to_string(),
            Ok(_) => r"\d+".to_string(),
            Err(_) if index == at => r#"([\w.~-]*\d[\w.~-]*)"#.to_string(),
            Err(_) => regex::escape(segment),
        };
        let pattern = Vec::from_iter(segments.iter().enumerate().map(pattern)).join("/") + end;
        self.latest_pages().filter(|(_, page)| page.text.contains(path)).find_map(|(step, page)| {
            let number = page.match_index(&pattern, "", segments[at])?;
            let name = format!("{}_id", segments[at.saturating_sub(1)]);
            Some(Source::new(step, &name, nth("regex", &pattern, number)))
        })
    }

    /// Finds a parameter in the first links of a page to this path.
    fn in_query(&self, path: &str, name: &str, value: &str) -> Option<Source> {
        const MAX_LINKS: usize = 100;
        let file = path.split_inclusive('/').next_back()?;
        let pattern = format!(r#"{}\?(?:[^"\s]*[&;])?{}=([\w.~-]+)"#, regex::escape(file), regex::escape(name));
        self.latest_pages().find_map(|(step, page)| {
            let number = page.match_index(&pattern, &format!("{name}="), value).filter(|it| *it < MAX_LINKS)?;
            Some(Source::new(step, name, nth("regex", &pattern, number)))
        })
    }

    /// Finds a token by the text before it, as in a script of the page or in `Link`.
    fn in_text(&self, name: &str, value: &str) -> Option<Source> {
        let is_generated =
            (value.len() >= 16 && is_token(value)) || (is_code(value) && (is_id(name) || names_credential(name)));
        if !is_generated || value.starts_with('/') {
            return None;
        }
        self.latest_responses().find_map(|(step, page)| {
            let in_body = page.body.before(value);
            let is_in_body = in_body.is_some();
            let text = if is_in_body { &page.body } else { &page.head };
            let before = in_body.or_else(|| page.head.before(value))?;
            // The name before the value, without other values that may change.
            let context = before.chars().rev().take(24).take_while(|c| !c.is_ascii_digit() && !"\n,;&?{<".contains(*c));
            let context = &before[before.len() - context.map(char::len_utf8).sum::<usize>()..];
            let pattern = format!(r"{}([\w+/=.:-]+)", regex::escape(context.trim_start()));
            let number = (context.len() >= 4).then(|| text.match_index(&pattern, "", value))??;
            let extractor =
                if is_in_body { nth("regex", &pattern, number) } else { headers::in_headers(&pattern).into() };
            let is_clear = is_in_body || number == 0;
            is_clear.then(|| Source::new(step, if name.is_empty() { "value" } else { name }, extractor))
        })
    }

    /// Learns the values of a step's responses: its redirects, and the final one.
    pub(super) fn add_responses(&mut self, chain: &'a [Entry]) {
        let Some(last) = chain.last() else { return };
        let step = self.responses.len();
        // A `take` from an error page would require that error. But a 401 or 409 may hand out a token.
        let in_headers = if last.status < 500 { headers::values(chain, step) } else { Vec::new() };
        let mut in_body = if last.status < 500 && !last.is_stream() { body_values(last) } else { Vec::new() };
        in_body.retain(|(_, name, _)| last.status < 400 || names_credential(name));
        let in_body = in_body.into_iter().map(|(value, name, extractor)| (value, Source::new(step, &name, extractor)));
        for (value, source) in in_headers.into_iter().chain(in_body) {
            // A short value can only be correlated by its name.
            let is_named = is_id(&source.name) || names_credential(&source.name) || source.name == "next";
            if is_token(&value) || is_code(&value) || is_named {
                self.add_id(&value, &source, last);
                self.add_source(value, source, &chain[0]);
            }
        }
        for header in VALIDATORS {
            for version in last.header_values(header) {
                let sources = self.versions.entry((header, version.into())).or_default();
                sources.latest = step;
                sources.latest_by_target.insert(&last.request.target, step);
            }
        }
        let body = SearchedText::new(&*last.content);
        let head = SearchedText::new(last.header_lines());
        self.responses.push(Response { entry: last, body, head, json: OnceCell::new() });
    }

    /// Remembers a short id of JSON with the kind of its object.
    fn add_id(&mut self, value: &str, source: &Source, entry: &Entry) {
        let Value::Text(pointer) = &source.extractor else { return };
        if pointer.starts_with('/') && is_id(&source.name) && !is_token(value) {
            let path = entry.request.target.split('?').next().unwrap_or_default();
            let kind = pointer.rsplit('/').chain(path.rsplit('/')).find_map(kind_of).unwrap_or_default();
            let known = self.ids.entry(value.into()).or_default();
            if known.get(&kind).is_none_or(|known| source.replaces(known)) {
                known.insert(kind, source.clone());
            }
        }
    }

    fn add_source(&mut self, value: String, source: Source, entry: &Entry) {
        let name = source.name.clone();
        // An id under another name may be equal by chance, like a default display name.
        let is_echo = |known: &Source| {
            let is_renamed =
                known.name != name && (entry.url.contains(&value) || (is_id(&known.name) && !is_id(&name)));
            (is_token(&value) || is_code(&value)) && (is_renamed || entry.status == 304)
        };
        if self.sources.get(&value).is_none_or(|known| source.replaces(known) && !is_echo(known)) {
            self.sources.insert(value.clone(), source.clone());
            self.named_sources.extend((name != "id").then_some(((name, value), source)));
        }
    }
}
