//! Finds the credentials in the texts of a plan, and takes them out or makes them wrong.

use std::ops::Range;
use std::sync::LazyLock;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use plan::secret::is_secret_name;
use plan::template::{DoubledBraces, Template, placeholders};
use regex::Regex;
use runner::secrets::generated_secret;

/// A name and its value: in a query, a form, a cookie or a command line, in JSON, and in XML.
static FIELD: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r#"([\w.\[\]-]+)=([^&;\s"']+)&?|"([^"]+)"\s*:\s*"([^"]+)"(?:\s*,)?|<([\w:-]+)>([^<]+)</[\w:-]+>"#)
        .expect("the pattern is valid")
});

/// A credential in a text.
pub struct Credential {
    /// The range of the name and the value; `span` is the value alone.
    field: Range<usize>,
    span: Range<usize>,
    /// The value, with placeholders filled in.
    pub value: String,
    /// False if the value may not be a credential, like `{env.TENANT}` or `key=abc`.
    pub is_certain: bool,
}

/// The credentials in the text of a setting, in order.
pub fn find(setting: &str, text: &str) -> Vec<Credential> {
    let all = 0..text.len();
    let name = setting.rsplit('.').next().unwrap_or_default();
    let mut fields = Vec::new();
    match text.split_once(':') {
        Some((name, value)) if is_header(setting) => {
            let value = value.split_whitespace().last().filter(|_| !name.trim().eq_ignore_ascii_case("cookie"));
            fields.extend(value.map(|it| (name, all, text.trim_end().len() - it.len()..text.trim_end().len())));
        }
        _ if setting == "client.sign.key" => fields.push(("secret", all.clone(), all)),
        _ => fields.push((name, all.clone(), all)),
    }
    let is_cookie = is_header(setting) && text.to_ascii_lowercase().starts_with("cookie");
    for found in FIELD.captures_iter(text) {
        if let [field, name, value] = Vec::from_iter(found.iter().flatten())[..] {
            fields.push((if is_cookie { "cookie" } else { name.as_str() }, field.range(), value.range()));
        }
    }
    let mut found: Vec<Credential> = Vec::new();
    let mut add = |field: Range<usize>, span: Range<usize>, is_certain| {
        let value = fill(&text[span.clone()]);
        let is_new = found.iter().all(|it| it.field.end <= field.start || field.end <= it.field.start);
        if is_new && !value.is_empty() && placeholders(&value).next().is_none() {
            found.push(Credential { field, span, value, is_certain });
        }
    };
    let is_secret = |text: &str| {
        placeholders(text).any(|it| it.variable().map_or(it.name().starts_with("secret."), is_secret_name))
    };
    for (name, field, span) in fields {
        let name = name.to_lowercase();
        let value = &text[span.clone()];
        let is_whole_text = field.len() == text.len() && !is_header(setting) && span == field;
        let is_key = name.ends_with("key") && !name.contains("idempotency");
        if is_secret_name(&name) || is_secret(value) && !is_whole_text {
            add(field, span, true);
        } else if is_key {
            add(field, span, false);
        }
    }
    for placeholder in placeholders(text) {
        let span = placeholder.before().len()..text.len() - placeholder.after().len();
        let is_segment = placeholder.before().ends_with('/') && placeholder.after().starts_with('/');
        add(span.start..span.end + usize::from(is_segment), span, is_secret(placeholder.as_str()));
    }
    found.sort_by_key(|it| it.field.start);
    found
}

pub(crate) fn is_header(setting: &str) -> bool {
    setting.contains("headers[")
}

/// The text of a request or a body without these credentials and their names.
pub fn remove(text: &str, credentials: &[Credential]) -> String {
    let mut kept = String::new();
    let mut at = 0;
    for Credential { field, .. } in credentials {
        kept += &text[at..field.start];
        at = field.end;
        // Removing the last field of a list also removes the preceding separator.
        if text[at..].trim_start().chars().next().is_none_or(|next| next == '}') {
            kept.truncate(kept.trim_end().strip_suffix(['?', '&', ',']).map_or(kept.len(), str::len));
        }
    }
    kept + &text[at..]
}

/// The text with a wrong value for each of these credentials.
pub fn falsify(text: &str, credentials: &[Credential]) -> String {
    let mut text = text.to_string();
    for Credential { span, value, .. } in credentials.iter().rev() {
        let wrong = match basic_login(value).filter(|_| text[..span.start].to_lowercase().ends_with("basic ")) {
            Some((user, password)) => BASE64.encode(format!("{user}:{}", wrong_value(&password))),
            None => wrong_value(value),
        };
        text.replace_range(span.clone(), &wrong);
    }
    text
}

/// The user and password of HTTP's basic authentication.
pub fn basic_login(value: &str) -> Option<(String, String)> {
    let decoded = String::from_utf8(BASE64.decode(value).ok()?).ok()?;
    decoded.split_once(':').map(|(user, password)| (user.into(), password.into()))
}

/// A value of the same form, so that only a real comparison refuses it. It keeps a prefix like
/// `live_` or `user:` and the claims of a JWT, and needs no escaping.
pub fn wrong_value(value: &str) -> String {
    const MIN_CHANGED_BYTES: usize = 8;
    let kept = match value.match_indices('.').nth(1).filter(|_| value.starts_with("eyJ")) {
        Some((dot, _)) => dot + 1,
        None => value.rfind(['_', ':']).filter(|at| value.len() - at > MIN_CHANGED_BYTES).map_or(0, |at| at + 1),
    };
    // The last digit of Base64 has unused bits, which must stay zero.
    let last = value.trim_end_matches('=').len().checked_sub(1).filter(|last| *last >= kept + MIN_CHANGED_BYTES);
    let noise = generated_secret("wrong credential").into_bytes();
    let change = |(at, c): (usize, char)| {
        let class = [b'0'..=b'9', b'a'..=b'f', b'g'..=b'z', b'A'..=b'F', b'G'..=b'Z'];
        match class.into_iter().find(|class| u8::try_from(c).is_ok_and(|byte| class.contains(&byte))) {
            Some(class) if at >= kept && Some(at) != last => {
                let first = *class.start();
                let size = class.len() as u8;
                char::from(first + (c as u8 - first + 1 + noise[at % noise.len()] % (size - 1)) % size)
            }
            None if !"-_.=:".contains(c) => 'x',
            _ => c,
        }
    };
    Some(value.char_indices().map(change).collect()).filter(|wrong| wrong != value).unwrap_or_else(|| "wrong".into())
}

/// The text with the values of `{secret.NAME}` and `{env.NAME}`.
pub fn fill(text: &str) -> String {
    let value = |name: &str| match name.split_once('.')? {
        ("secret", name) => Some(generated_secret(name)),
        ("env", name) => std::env::var(name).ok(),
        _ => None,
    };
    let mut filled = String::new();
    Template::parse(text, DoubledBraces::Literal, |found| value(found.name()))
        .render(&mut filled, |out, value| out.push_str(value));
    filled
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credentials_are_removed_with_their_names_wherever_they_stand() {
        for (text, without) in [
            ("GET /kv/{key}?token={secret.a}", "GET /kv/{key}"),
            ("GET /kv?t={secret.a}&key={key}&password=literal", "GET /kv?key={key}"),
            ("GET /{secret.a}/kv/{key}?token={token}", "GET /kv/{key}?token={token}"),
            ("GET /kv?t={secret.a}&password=literal", "GET /kv"),
            ("t={secret.a}&value={value}", "value={value}"),
            (r#"{"auth": "literal", "value": {value}, "t": "{secret.a}"}"#, r#"{ "value": {value}}"#),
            ("<put><password>literal</password>{value}</put>", "<put>{value}</put>"),
        ] {
            let found = find("client.put.body", text);
            assert_eq!(remove(text, &found), without);
            let wrong = falsify(text, &found);
            assert!(found.iter().all(|it| it.is_certain && !wrong.contains(&it.value)), "{wrong}");
            assert_eq!(wrong.len(), fill(text).len());
        }
    }

    #[test]
    fn a_wrong_credential_has_the_form_of_the_right_one() {
        let wrong = |line: &str| falsify(line, &find("client.headers[0]", line));
        let basic = wrong(&format!("Authorization: Basic {}", BASE64.encode("ann:sesame")));
        let (user, password) = basic_login(basic.rsplit(' ').next().unwrap()).unwrap();
        assert!(user == "ann" && password.len() == 6 && password != "sesame");
        let jwt = wrong("Authorization: Bearer eyJhbGc.eyJzdWI.c2ln_mF0dXJl");
        assert!(jwt.starts_with("Authorization: Bearer eyJhbGc.eyJzdWI.") && !jwt.contains("c2ln"), "{jwt}");
        let cookie = wrong("Cookie: a=first; b=second");
        assert!(cookie.starts_with("Cookie: a=") && cookie.contains("; b=") && !cookie.contains("second"), "{cookie}");
        assert_eq!(wrong("Idempotency-Key: {nonce}"), "Idempotency-Key: {nonce}");
    }
}
