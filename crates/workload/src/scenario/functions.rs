//! The functions in templates, such as `{fn.hash(sha256, {id})}`: arithmetic, dates, random text,
//! hashes and encodings. Each argument is a template.

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD, URL_SAFE_NO_PAD};
use history::Datum;
use md5::Digest as _;
use percent_encoding::percent_decode_str;
use plan::escape::Escape;
use ring::{digest, hmac};

use super::template::{Lookup, StepTemplate, as_list, typed};

/// What a call begins with.
pub(super) const CALL_START: &str = "{fn.";
/// What the name of a packed call begins with. No column has such a name.
const PACKED_START: &str = "fn.#";
const MAX_BRACE_DEPTH: usize = 32;
const MAX_RANDOM_CHARS: usize = 1 << 20;
const ALPHANUMERIC: &str = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789";

/// Each function with its parameters. One that ends in `?` may be left out.
pub(super) const FUNCTIONS: [(&str, &[&str]); 20] = [
    ("add", &["NUMBER", "NUMBER"]),
    ("sub", &["NUMBER", "NUMBER"]),
    ("mul", &["NUMBER", "NUMBER"]),
    ("div", &["NUMBER", "NUMBER"]),
    ("mod", &["NUMBER", "NUMBER"]),
    ("round", &["NUMBER", "DIGITS?"]),
    ("pad", &["NUMBER", "DIGITS"]),
    ("date", &["FORMAT", "OFFSET?"]),
    ("random_text", &["LENGTH", "CHARACTERS?"]),
    ("hash", &["md5|sha1|sha256|sha384|sha512", "TEXT", "hex|base64|base64url?"]),
    ("hmac", &["sha1|sha256|sha384|sha512", "KEY", "TEXT", "hex|base64|base64url?"]),
    ("base64", &["TEXT"]),
    ("base64url", &["TEXT"]),
    ("base64_decode", &["BASE64"]),
    ("url_encode", &["TEXT"]),
    ("url_decode", &["TEXT"]),
    ("count", &["LIST"]),
    ("item", &["LIST", "NUMBER"]),
    ("upper", &["TEXT"]),
    ("lower", &["TEXT"]),
];

/// One call of a function.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Call {
    /// Its text in the plan, without the outer braces.
    pub text: String,
    function: usize,
    /// Dates and random texts have one more at the front: the time, or a random number.
    pub arguments: Vec<StepTemplate>,
}

/// Spells each call as one word, which has the syntax of a placeholder. Then its quotes and spaces
/// cannot be mistaken for those of the text around it.
pub(super) fn pack_calls(text: &str) -> String {
    let mut packed = String::new();
    let mut copied = 0;
    for (start, _) in text.match_indices(CALL_START) {
        let Some((_, _, length)) = (start >= copied).then(|| split_call(&text[start..])).flatten() else { continue };
        let before = &text[copied..start];
        let call = &text[start..start + length];
        let after = &text[start + length..];
        if !(before.ends_with('{') && after.starts_with('}')) {
            packed += &format!("{before}{{{PACKED_START}{}}}", URL_SAFE_NO_PAD.encode(call));
            copied = start + length;
        }
    }
    packed + &text[copied..]
}

/// The function, the arguments and the length of the call that a text begins with.
fn split_call(text: &str) -> Option<(usize, Vec<&str>, usize)> {
    let named = text.strip_prefix(CALL_START)?;
    let has_name = |(name, _): &(&str, _)| named.strip_prefix(name).is_some_and(|rest| rest.starts_with('('));
    let function = FUNCTIONS.iter().position(has_name)?;
    let mut rest = &named[FUNCTIONS[function].0.len() + 1..];
    let mut arguments = Vec::new();
    loop {
        let (argument, after) = split_argument(rest.trim_start())?;
        arguments.push(argument);
        match after.strip_prefix(',') {
            Some(next) => rest = next,
            None => return Some((function, arguments, text.len() - after.len() + ")}".len())),
        }
    }
}

/// The first argument without its quotes, and the text from the `,` or `)}` that ends it.
fn split_argument(text: &str) -> Option<(&str, &str)> {
    let ends = |rest: &str| rest.starts_with(',') || rest.starts_with(")}");
    let quote = text.chars().next().filter(|c| matches!(c, '"' | '\''));
    let mut depth = 0usize;
    for (at, c) in text.char_indices().skip(usize::from(quote.is_some())) {
        if depth == 0 && quote == Some(c) && ends(text[at + 1..].trim_start()) {
            return Some((&text[1..at], text[at + 1..].trim_start()));
        } else if depth == 0 && quote.is_none() && ends(&text[at..]) {
            return Some((text[..at].trim_end(), &text[at..]));
        }
        depth =
            (depth + usize::from(c == '{')).checked_sub(usize::from(c == '}')).filter(|it| *it <= MAX_BRACE_DEPTH)?;
    }
    None
}

impl Call {
    /// Reads the name of a placeholder that [`pack_calls`] has written.
    pub(super) fn unpack(name: &str) -> Option<Call> {
        let text = String::from_utf8(URL_SAFE_NO_PAD.decode(name.strip_prefix(PACKED_START)?).ok()?).ok()?;
        let (function, arguments, length) = split_call(&text)?;
        let implicit = match FUNCTIONS[function].0 {
            "date" => Some("{now.ms}"),
            "random_text" => Some("{random 0..9223372036854775807}"),
            _ => None,
        };
        let arguments = implicit.into_iter().chain(arguments).map(StepTemplate::plain).collect();
        Some(Call { text: text[1..length - 1].into(), function, arguments })
    }

    /// The result. It is `NaN` if the function does not accept the values of its arguments.
    pub(super) fn evaluate(&self, lookup: Lookup<'_, '_>) -> Datum {
        let values = Vec::from_iter(self.arguments.iter().map(|argument| argument.render(lookup)));
        apply(FUNCTIONS[self.function].0, &Vec::from_iter(values.iter().map(String::as_str))).unwrap_or("NaN".into())
    }

    /// How the function is called, if this call fails whatever its placeholders are.
    pub(super) fn usage_if_wrong(&self) -> Option<String> {
        let (name, parameters) = FUNCTIONS[self.function];
        let is_implicit = matches!(name, "date" | "random_text");
        let kinds = is_implicit.then_some("NUMBER").into_iter().chain(parameters.iter().copied());
        let sample = |(argument, kind): (&StepTemplate, &str)| match kind {
            _ if argument.is_literal() => argument.render(&|_| None),
            "OFFSET?" => "1s".into(),
            "BASE64" => String::new(),
            _ => kind.split_once('|').map_or("1", |(first, _)| first).into(),
        };
        let samples = Vec::from_iter(self.arguments.iter().zip(kinds.chain(["TEXT"])).map(sample));
        // A list of the run may be longer than the sample.
        let is_wrong = (name, samples.len()) != ("item", 2)
            && apply(name, &Vec::from_iter(samples.iter().map(String::as_str))).is_none();
        is_wrong.then(|| format!("{{fn.{name}({})}}", parameters.join(", ")))
    }
}

fn apply(function: &str, arguments: &[&str]) -> Option<Datum> {
    let text = match (function, arguments) {
        ("add" | "sub" | "mul" | "div" | "mod", [a, b]) => {
            return Some(typed(&arithmetic(function, a.trim(), b.trim())?));
        }
        ("round", [number, digits @ ..]) => {
            let digits = i32::from(optional(digits, "0")?.parse::<u8>().ok().filter(|digits| *digits <= 9)?);
            let rounded = (finite(number.trim().parse().ok()?)? * 10f64.powi(digits)).round() / 10f64.powi(digits);
            return Some(typed(&format!("{:.*}", digits as usize, rounded + 0.0)));
        }
        ("pad", [number, digits]) => {
            let number = number.trim().parse::<i128>().ok()?;
            format!("{number:00$}", usize::from(digits.parse::<u8>().ok()?) + usize::from(number < 0))
        }
        ("date", [now, format, offset @ ..]) => {
            let now =
                jiff::Timestamp::from_millisecond(now.parse().ok()?).ok()?.to_zoned_datetime(jiff::tz::TimeZone::UTC);
            let date = now.checked_add(optional(offset, "0s")?.parse::<jiff::Span>().ok()?).ok()?;
            return Some(typed(&jiff::fmt::strtime::format(format, &date).ok()?));
        }
        ("random_text", [seed, length, characters @ ..]) => {
            let characters = Vec::from_iter(optional(characters, ALPHANUMERIC)?.chars());
            let length = length.parse().ok().filter(|it| *it <= MAX_RANDOM_CHARS && !characters.is_empty())?;
            let seed = seed.parse().ok()?;
            (0..length)
                .map(|at: usize| characters[(base::mix(seed, at as u64) % characters.len() as u64) as usize])
                .collect()
        }
        ("hash", ["md5", text, encoding @ ..]) => encode(&md5::Md5::digest(text), encoding)?,
        ("hash", [name, text, encoding @ ..]) => {
            encode(digest::digest(algorithm(name)?.digest_algorithm(), text.as_bytes()).as_ref(), encoding)?
        }
        ("hmac", [name, key, text, encoding @ ..]) => {
            encode(hmac::sign(&hmac::Key::new(algorithm(name)?, key.as_bytes()), text.as_bytes()).as_ref(), encoding)?
        }
        ("base64" | "base64url", [text]) => encode(text.as_bytes(), &[function])?,
        ("base64_decode", [text]) => {
            let standard = text.trim_end_matches('=').replace('-', "+").replace('_', "/");
            String::from_utf8_lossy(&STANDARD_NO_PAD.decode(standard).ok()?).into_owned()
        }
        ("url_encode", [text]) => Escape::Url.apply(text),
        ("url_decode", [text]) => percent_decode_str(&text.replace('+', " ")).decode_utf8_lossy().into_owned(),
        ("count", [list]) => return Some((as_list((*list).into()).items().len() as i64).into()),
        ("item", [list, number]) => {
            return as_list((*list).into()).items().get(number.parse::<usize>().ok()?.checked_sub(1)?).cloned();
        }
        ("upper", [text]) => text.to_uppercase(),
        ("lower", [text]) => text.to_lowercase(),
        _ => return None,
    };
    Some(Datum::from(&*text))
}

/// Whole numbers are exact. Other results have up to nine decimals.
fn arithmetic(function: &str, a: &str, b: &str) -> Option<String> {
    let whole = a.parse::<i128>().ok().zip(b.parse::<i128>().ok()).and_then(|(a, b)| match function {
        "add" => a.checked_add(b),
        "sub" => a.checked_sub(b),
        "mul" => a.checked_mul(b),
        "div" => a.checked_div(b).filter(|_| a.checked_rem(b) == Some(0)),
        _ => a.checked_rem(b),
    });
    if let Some(whole) = whole {
        return Some(whole.to_string());
    }
    let a = a.parse::<f64>().ok()?;
    let b = b.parse::<f64>().ok()?;
    let result = finite(match function {
        "add" => a + b,
        "sub" => a - b,
        "mul" => a * b,
        "div" => a / b,
        _ => a % b,
    })?;
    // A float has 15 reliable digits.
    let decimals = 15usize.saturating_sub(format!("{:.0}", result.abs()).len()).clamp(1, 9);
    Some(format!("{:.decimals$}", result + 0.0).trim_end_matches('0').trim_end_matches('.').into())
}

fn finite(number: f64) -> Option<f64> {
    number.is_finite().then_some(number)
}

/// The last argument, or its default; `None` if there are too many.
fn optional<'a>(rest: &[&'a str], default: &'a str) -> Option<&'a str> {
    (rest.len() <= 1).then(|| rest.first().copied().unwrap_or(default))
}

fn algorithm(name: &str) -> Option<hmac::Algorithm> {
    match name {
        "sha1" => Some(hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY),
        "sha256" => Some(hmac::HMAC_SHA256),
        "sha384" => Some(hmac::HMAC_SHA384),
        "sha512" => Some(hmac::HMAC_SHA512),
        _ => None,
    }
}

fn encode(bytes: &[u8], encoding: &[&str]) -> Option<String> {
    match optional(encoding, "hex")? {
        "hex" => Some(hex::encode(bytes)),
        "base64" => Some(STANDARD.encode(bytes)),
        "base64url" => Some(URL_SAFE_NO_PAD.encode(bytes)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn doubled_braces_can_escape_each_function() {
        for (name, _) in super::FUNCTIONS {
            assert_eq!(plan::template::placeholders(&format!("{{fn.{name}(\"a\")}}")).count(), 1, "{name}");
        }
    }
}
