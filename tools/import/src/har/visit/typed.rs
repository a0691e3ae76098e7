//! The values that a recording's user or its client has made up, and fresh ones in their place.

use crate::credentials::is_secret;
use crate::draft::Step;
use crate::har::Chain;
use crate::har::correlate::JSON_VALUE;
use crate::har::shape::{is_correlated_header, is_email, is_token};
use crate::request::{Body, HttpRequest, Pairs, encode, fixed_text, outside_placeholders};
use crate::toml::Settings;

const VALUE_BYTES: std::ops::RangeInclusive<usize> = 3..=200;
const ACCOUNT_FIELDS: [&str; 8] = ["account", "handle", "identifier", "login", "name", "nickname", "user", "username"];
/// Stands for a placeholder while the text around it is escaped.
const MARK: &str = "\u{1}";

/// A value that no earlier response had.
pub(super) struct TypedValue {
    pub field: String,
    pub value: String,
    /// The indices of the steps that send it.
    pub steps: Vec<usize>,
    /// Whether it names an account, or is random. An application may accept it twice, and mean the same object.
    pub is_identity: bool,
}

pub(super) fn find(chains: &[Chain], steps: &[Step]) -> Vec<TypedValue> {
    let mut found: Vec<TypedValue> = Vec::new();
    let requests = Vec::from_iter(steps.iter().filter_map(|step| step.request.as_ref()));
    for (index, request) in requests.iter().enumerate().filter(|(_, request)| request.method != "GET") {
        let fields = fields(request);
        let has_password =
            fields.iter().any(|(name, _)| ["pass", "pwd"].iter().any(|it| name.to_lowercase().contains(it)));
        for (field, template) in fields.into_iter().filter(|(name, _)| !is_secret(name) && name != "query") {
            let Some(value) = fixed_text(&template).filter(|value| VALUE_BYTES.contains(&value.len())) else {
                continue;
            };
            let is_account = is_email(&value) || (has_password && names_account(&field) && !value.contains(' '));
            let was_received = || chains[..index].iter().flatten().any(|entry| has_word(&entry.content, &value));
            if found.iter().any(|known| known.value == value) || (!is_account && was_received()) {
                continue;
            }
            let sends = |step: &usize| texts(&mut requests[*step].clone()).iter().any(|it| has_value(it, &value));
            let steps = Vec::from_iter((index..requests.len()).filter(sends));
            if steps.first() == Some(&index) {
                found.push(TypedValue { is_identity: is_account || is_uuid(&value), field, value, steps });
            }
        }
    }
    found
}

fn names_account(field: &str) -> bool {
    let last = field.rsplit(['[', ']', '.', '-']).find(|part| !part.is_empty()).unwrap_or_default();
    ACCOUNT_FIELDS.contains(&&*last.to_lowercase().replace('_', ""))
}

fn is_uuid(value: &str) -> bool {
    value.split('-').map(str::len).eq([8, 4, 4, 4, 12]) && value.chars().all(|c| c.is_ascii_hexdigit() || c == '-')
}

/// The names and templates of its values, in the body, in headers such as an idempotency key, and in the path.
fn fields(request: &HttpRequest) -> Pairs {
    let mut fields = match &request.body {
        Body::Form(fields) => fields.clone(),
        Body::Multipart(parts) => {
            parts.iter().filter(|part| part.filename.is_none()).map(|it| (it.name.clone(), it.text.clone())).collect()
        }
        Body::Text(text) => {
            let pair = |found: regex_lite::Captures<'_>| {
                Some((found.get(2)?.as_str().to_string(), found.get(3).or(found.get(4))?.as_str().to_string()))
            };
            JSON_VALUE.captures_iter(text).filter_map(pair).collect()
        }
        Body::None | Body::File(_) => Pairs::new(),
    };
    fields.extend(request.headers.iter().filter(|(name, value)| is_correlated_header(name) && is_uuid(value)).cloned());
    let mut segments = request.target.split('?').next().unwrap_or_default().split('/');
    let last = segments.next_back().filter(|segment| request.method == "PUT" || is_uuid(segment));
    fields.extend(last.map(|segment| ("the path".into(), segment.into())));
    fields
}

fn texts(request: &mut HttpRequest) -> Vec<&mut String> {
    let mut texts = vec![&mut request.target];
    texts.extend(
        request.headers.iter_mut().filter(|(name, _)| is_correlated_header(name) && name != "Host").map(|it| &mut it.1),
    );
    match &mut request.body {
        Body::Text(text) => texts.push(text),
        Body::Form(fields) => texts.extend(fields.iter_mut().map(|(_, value)| value)),
        Body::Multipart(parts) => texts.extend(parts.iter_mut().map(|part| &mut part.text)),
        Body::None | Body::File(_) => {}
    }
    texts
}

/// Where a text has a value as a whole: not inside a longer word or address, and not as a key of JSON.
fn places<'a>(text: &'a str, value: &'a str) -> impl Iterator<Item = usize> + 'a {
    let goes_on = |c: char| c.is_alphanumeric() || "_@".contains(c);
    let starts = text.match_indices(value).map(|(start, _)| start);
    starts.filter(move |start| {
        let after = &text[start + value.len()..];
        !text[..*start].ends_with(goes_on) && !after.starts_with(goes_on) && !after.starts_with("\":")
    })
}

fn has_word(text: &str, value: &str) -> bool {
    places(text, value).next().is_some()
}

fn spellings(value: &str) -> [String; 3] {
    [value.into(), encode(value), encode(value).replace('+', "%20")]
}

fn has_value(text: &str, value: &str) -> bool {
    spellings(value).iter().any(|spelling| has_word(text, spelling))
}

/// Sets a fresh value for each in the first step that sends it, and sends that from then on.
pub(super) fn make_fresh<'a>(steps: &mut [Step], values: impl Iterator<Item = &'a TypedValue>) {
    let mut sets = vec![Settings::default(); steps.len()];
    for (number, typed) in (1..).zip(values) {
        let name = format!("fresh_{number}");
        sets[typed.steps[0]].set(&name, fresh_template(&typed.value));
        for &index in &typed.steps {
            for template in steps[index].request.iter_mut().flat_map(texts) {
                let marked = outside_placeholders(template, |text| with_marks(text, &typed.value));
                if marked.contains(MARK) {
                    *template = marked.replace(MARK, &format!("{{{name}}}"));
                }
            }
        }
    }
    for (step, set) in steps.iter_mut().zip(sets).filter(|(_, set)| !set.is_empty()) {
        step.control.set("set", set);
    }
}

fn with_marks(text: &str, value: &str) -> String {
    let mut text = text.to_string();
    for spelling in spellings(value) {
        for start in Vec::from_iter(places(&text, &spelling)).into_iter().rev() {
            text.replace_range(start..start + spelling.len(), MARK);
        }
    }
    text
}

/// Another value of the same form in each visit.
fn fresh_template(value: &str) -> String {
    let random = |alphabet: &str| format!("{{fn.random_text({}, {alphabet})}}", value.len());
    match value.split_once('@') {
        Some((name, domain)) => format!("{name}{{unique}}@{domain}"),
        None if is_uuid(value) => "{uuid}".into(),
        None if value.chars().all(|c| c.is_ascii_digit()) => random("123456789"),
        None if is_token(value) && value.chars().all(|c| c.is_ascii_hexdigit()) => random("0123456789abcdef"),
        None => format!("{}{{unique}}", crate::request::literal(value)),
    }
}
