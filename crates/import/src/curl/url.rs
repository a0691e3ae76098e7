//! What curl makes of a URL: expands its globs, and removes the dot segments of its path.

use std::sync::LazyLock;

use regex::{Captures, Regex};

use super::words::{UNFILLED_GAP, Word};
use crate::credentials::Credentials;
use crate::notes::Notes;
use crate::pattern::pattern;
use crate::request::fixed_text;

/// Each URL becomes a step, and a plan with more is no use.
const MAX_URLS: usize = 100;

/// An escaped bracket, a set, a range of numbers or a range of letters.
static GLOB: LazyLock<Regex> = LazyLock::new(|| {
    let pattern = r"\\([\[\]{}])|\{([^{}]*)\}|\[(?:(\d{1,9})-(\d{1,9})|([a-zA-Z])-([a-zA-Z]))(?::([1-9]\d{0,8}))?\]";
    Regex::new(pattern).expect("a valid pattern")
});

/// A URL whose host or port is complete when a variable follows.
static PATH_VARIABLE: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"^(\w+://)?[^/?]*(\.\w+|:\d+|localhost|\})\{env\.\w+\}($|[/?])").expect("a valid pattern")
});

/// Brackets around anything but a range or an IPv6 address.
static BAD_RANGE: LazyLock<Regex> = LazyLock::new(|| Regex::new(r"\[[^\]:]+\]").expect("a valid pattern"));

/// `<name>`, `{name}` or `{{name}}` in a template, which has one more pair of braces. With more digits it is a value.
static GAP: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r"<[a-zA-Z][a-zA-Z_ .-]*\d?>|\{{2,3}[a-zA-Z_-]+\d?\}{2,3}").expect("a valid pattern"));

/// Makes variables of the parts of a URL that a manual leaves to its reader, and returns those parts.
pub(super) fn fill_gaps(url: &mut Word, credentials: &mut Credentials) -> Vec<String> {
    let mut filled = Vec::new();
    let variable = |found: &Captures<'_>| {
        let gap = found.get(0).expect("the whole match");
        let neighbours =
            url.text[..gap.start()].chars().next_back().into_iter().chain(url.text[gap.end()..].chars().next());
        match fixed_text(gap.as_str()).filter(|_| neighbours.into_iter().all(|c| "/?&=:.@".contains(c))) {
            Some(written) => {
                filled.push(written.clone());
                credentials.gap(&written, url.line)
            }
            None => gap.as_str().into(),
        }
    };
    url.text = GAP.replace_all(&url.text, variable).into_owned();
    url.doubt = url.doubt.filter(|doubt| *doubt != UNFILLED_GAP || url.text.contains('<'));
    filled
}

/// Lists what curl would read differently in a URL, or its author meant differently.
pub(super) fn note_differences(url: &Word, notes: &mut Notes) {
    if matches!(&*url.text, "GET" | "POST" | "PUT" | "PATCH" | "DELETE") {
        notes.approximate(url.line, format!("`{}` lacks `-X`, so it is a host, as for curl", url.text));
    }
    if url.doubt.is_none() && url.text.contains(' ') {
        notes.approximate(url.line, "a space in a URL; curl refuses it, and the plan sends `%20`");
    }
    if PATH_VARIABLE.is_match(&url.text) {
        notes.not_translated(url.line, "a variable right after the host; write its path into the request");
    }
}

/// The URLs that a glob stands for, in curl's order.
pub(super) fn expand(url: &Word, notes: &mut Notes) -> Vec<String> {
    if BAD_RANGE.is_match(&GLOB.replace_all(&url.text, "")) {
        notes.approximate(url.line, "brackets in a URL; curl refuses them without `-g`, and the plan sends them");
    }
    let mut urls = vec![String::new()];
    let mut copied = 0;
    for glob in GLOB.captures_iter(&url.text) {
        let range = glob.get(0).expect("the whole match").range();
        let mut choices = choices(&glob);
        if choices.is_empty() {
            if !glob[0].starts_with("{env.") {
                let message =
                    "a `{name}` or JSON in a URL; curl drops or refuses the braces, and the plan has them as text";
                notes.approximate(url.line, message);
            }
            continue;
        }
        if urls.len() * choices.len() > MAX_URLS {
            notes.not_translated(url.line, format!("a glob of more than {MAX_URLS} URLs; the plan has some of them"));
            choices.truncate(MAX_URLS / urls.len());
        }
        let between = &url.text[copied..range.start];
        urls = urls.iter().flat_map(|url| choices.iter().map(move |it| format!("{url}{between}{it}"))).collect();
        copied = range.end;
    }
    urls.into_iter().map(|start| start + &url.text[copied..]).collect()
}

/// Whether curl reads a text as several.
pub(super) fn has_glob(text: &str) -> bool {
    GLOB.captures_iter(text).any(|glob| choices(&glob).len() > 1)
}

fn choices(glob: &Captures<'_>) -> Vec<String> {
    let group = |number| glob.get(number).map(|found| found.as_str());
    let number = |text: &str| text.parse::<usize>().unwrap_or(1);
    let step = group(7).map_or(1, number);
    if let (Some(first), Some(last)) = (group(3), group(4)) {
        let width = if first.starts_with('0') { first.len() } else { 0 };
        (number(first)..=number(last)).step_by(step).take(MAX_URLS + 1).map(|it| format!("{it:0width$}")).collect()
    } else if let (Some(first), Some(last)) = (group(5), group(6)) {
        (first.as_bytes()[0]..=last.as_bytes()[0]).step_by(step).map(|letter| char::from(letter).into()).collect()
    } else {
        let set = group(2).filter(|set| set.contains(',') && !set.contains('"'));
        group(1).into_iter().chain(set.into_iter().flat_map(|set| set.split(','))).map(String::from).collect()
    }
}

/// In `${BASE}items`, the variable is the endpoint with its last slash.
pub(super) fn with_slash_after_base(url: &str) -> String {
    pattern!(r"^(\{env\.\w+\})(\w)").replace(url, "$1/$2").into_owned()
}

/// Resolves `.` and `..` in the path (RFC 3986 §5.2.4).
pub(super) fn without_dot_segments(target: &str) -> String {
    let (path, query) = target.split_at(target.find('?').unwrap_or(target.len()));
    let mut segments = Vec::new();
    for segment in path.split('/').skip(1).filter(|segment| *segment != ".") {
        if segment == ".." { _ = segments.pop() } else { segments.push(segment) }
    }
    segments.extend((path.ends_with("/.") || path.ends_with("/..")).then_some(""));
    format!("/{}{query}", segments.join("/"))
}
