//! Takes the credentials out of the entries of outgoing calls, and finds those of the clients.
//!
//! A replay needs what a client has sent, so that stays. The stand-in accepts any key, so an outgoing call loses its
//! cookies, most headers, all random words, the values with secret names, and the secrets that this process knows.

use std::collections::BTreeMap;

use base::names::is_id;
use base64::Engine as _;
use plan::secret::names_credential;
use plan::secret::{
    Secrets, is_card_number, is_distinctive, is_secret_name, is_secret_parameter, redact, redact_fields, redact_output,
    replace_fields,
};
use serde_json::{Value, json};

use crate::credentials::named_credentials;
use crate::html::password_fields;
use crate::values::{maskable_words, masked_word, replace_random_words};

/// Replaces a credential that is no random word. It is valid as a text and as a number.
pub const PLAIN_STAND_IN: &str = "999000999";

/// Whether the stand-in reads this header of an outgoing request. Any other may be a credential.
pub fn is_kept_header(name: &str) -> bool {
    ["content-type", "host", "soapaction", "x-amz-target"].iter().any(|kept| name.eq_ignore_ascii_case(kept))
}

/// Cleans the outgoing calls of one recording.
#[derive(Default)]
pub(crate) struct OutgoingCleaner {
    /// Whether each random word so far stays. Those do that a host has issued as the id of an object, since a service
    /// may compare them with its own data.
    is_kept: BTreeMap<String, bool>,
}

impl OutgoingCleaner {
    pub fn clean(&mut self, entry: &mut Value) {
        let named = NamedSecrets::of_request(&entry["request"]);
        self.clean_request(&mut entry["request"], &named);
        self.clean_response(&mut entry["response"], &named);
    }

    fn clean_request(&mut self, request: &mut Value, named: &NamedSecrets) {
        request["cookies"] = json!([]);
        if let Some(headers) = request["headers"].as_array_mut() {
            headers.retain(|header| is_kept_header(text(&header["name"])));
            for header in headers.iter_mut().filter(|header| !text(&header["name"]).eq_ignore_ascii_case("host")) {
                header["value"] = self.masked(text(&header["value"])).into();
            }
        }
        let url = self.masked(text(&request["url"]));
        let (address, query) = url.split_at(url.find('?').unwrap_or(url.len()));
        let path_start = address.match_indices('/').nth(2).map_or(address.len(), |(at, _)| at);
        let (origin, path) = address.split_at(path_start);
        let has_secret = |segment: &str| redact_output(&named.distinctive.redact(segment)) != segment;
        let segments = path.split('/').map(|segment| if has_secret(segment) { PLAIN_STAND_IN } else { segment });
        let path = Vec::from_iter(segments).join("/");
        let query = redact(&named.all.redact(query));
        let parameters = url::form_urlencoded::parse(query.trim_start_matches('?').as_bytes());
        request["queryString"] = super::entry::pairs(parameters);
        request["url"] = format!("{origin}{path}{query}").into();
        if let Some(body) = request.get_mut("postData") {
            body["mimeType"] = self.masked(text(&body["mimeType"])).into();
            // The stand-in cannot compare a binary body, and nothing can find the secrets of a compressed one.
            let is_binary = body.as_object_mut().is_some_and(|body| body.remove("encoding").is_some());
            let written = if is_binary { "" } else { text(&body["text"]) };
            body["text"] = redact_output(&named.all.redact(&self.masked(written))).into();
        }
    }

    fn clean_response(&mut self, response: &mut Value, named: &NamedSecrets) {
        let content = body_text(&response["content"]);
        if let Ok(json) = serde_json::from_str(&content) {
            self.keep_ids("", &json);
        }
        let mut clean = |text: &str| {
            let text = named.distinctive.redact(&self.masked(text));
            let replace = &mut |_: &str, value: &str| if is_plain(value) { PLAIN_STAND_IN } else { value }.to_string();
            redact_output(&replace_fields(&text, replace)).into_owned()
        };
        response["cookies"] = json!([]);
        response["redirectURL"] = clean(text(&response["redirectURL"])).into();
        for header in response["headers"].as_array_mut().into_iter().flatten() {
            let value = text(&header["value"]);
            header["value"] = match text(&header["name"]).to_ascii_lowercase().as_str() {
                "set-cookie" => format!("{}={PLAIN_STAND_IN}", value.split('=').next().unwrap_or_default()),
                name if names_credential(name) && is_plain(value) => PLAIN_STAND_IN.into(),
                _ => clean(value),
            }
            .into();
        }
        if let Some(body) = response["content"].as_object_mut().filter(|body| body.contains_key("text")) {
            body.remove("encoding");
            body.insert("text".into(), clean(&content).into());
        }
    }

    fn keep_ids(&mut self, field: &str, json: &Value) {
        match json {
            Value::Object(fields) => fields.iter().for_each(|(name, value)| self.keep_ids(name, value)),
            Value::Array(items) => items.iter().for_each(|item| self.keep_ids(field, item)),
            Value::String(id) if is_id(field) && !is_secret_name(field) && is_id_of_object(id) => {
                self.is_kept.entry(id.clone()).or_insert(true);
            }
            _ => {}
        }
    }

    fn masked(&mut self, text: &str) -> String {
        replace_random_words(text, &mut |word| {
            if *self.is_kept.entry(word.into()).or_insert(false) { word.into() } else { masked_word(word) }
        })
    }
}

/// Like `price_1Nq8ZtLk2a9X`. Without such a prefix, an `id` may also be a token.
fn is_id_of_object(id: &str) -> bool {
    const KEY_PREFIXES: [&str; 6] = ["ek", "ephkey", "key", "rk", "sk", "tok"];
    let Some((prefix, _)) = id.split_once('_') else { return false };
    let is_kind = prefix.bytes().all(|byte| byte.is_ascii_lowercase()) && !KEY_PREFIXES.contains(&prefix);
    is_kind && !is_secret_name(id) && redact(id) == id
}

/// The credentials of a request that only their names give away.
#[derive(Default)]
struct NamedSecrets {
    all: Secrets,
    /// For the path and the response: the password `admin` must not change `/admin/`.
    distinctive: Secrets,
}

impl NamedSecrets {
    fn of_request(request: &Value) -> NamedSecrets {
        let mut named = NamedSecrets::default();
        for value in credentials_of(request).iter().filter(|value| is_plain(value)) {
            named.all.add(value, PLAIN_STAND_IN);
            if is_distinctive(value) {
                named.distinctive.add(value, PLAIN_STAND_IN);
            }
        }
        named
    }
}

/// Whether masking would leave most of a value.
fn is_plain(value: &str) -> bool {
    let masked_bytes: usize = maskable_words(value).iter().map(|word| word.len()).sum();
    masked_bytes * 2 <= value.len()
}

/// Whether a client's request or its response may have a password, a cookie or a token. In doubt it has.
pub(crate) fn has_credentials(entry: &Value) -> bool {
    let [request, response] = [&entry["request"], &entry["response"]];
    let sent = format!("{}\n{}", text(&request["url"]), body_text(&request["postData"]));
    let received = format!("{}\n{}", text(&response["redirectURL"]), body_text(&response["content"]));
    let has_secret_header =
        [request, response].iter().flat_map(|it| pairs(&it["headers"])).any(|(it, _)| names_credential(it));
    let has_random_header = pairs(&request["headers"]).any(|(_, value)| !maskable_words(value).is_empty());
    has_secret_header
        || has_random_header
        || !credentials_of(request).is_empty()
        || !maskable_words(&sent).is_empty()
        || sent.split(['"', '=', '&']).any(is_card_number)
        || password_fields(&received).next().is_some()
        || [sent, received].iter().any(|text| redact_fields(&redact(text)) != *text)
}

/// The values of a request's headers, parameters and fields that have secret names.
fn credentials_of(request: &Value) -> Vec<String> {
    let query = text(&request["url"]).split_once('?').map_or("", |(_, query)| query);
    let mut values = named_credentials(pairs(&request["headers"]), &[query, &body_text(&request["postData"])]);
    let secret_parameters = pairs(&request["queryString"]).filter(|(name, value)| is_secret_parameter(name, value));
    values.extend(secret_parameters.chain(pairs(&request["cookies"])).map(|(_, value)| value.to_string()));
    values
}

fn body_text(body: &Value) -> String {
    let written = text(&body["text"]);
    if body["encoding"] != "base64" {
        return written.into();
    }
    String::from_utf8_lossy(&base64::engine::general_purpose::STANDARD.decode(written).unwrap_or_default()).into()
}

fn pairs(list: &Value) -> impl Iterator<Item = (&str, &str)> {
    list.as_array().into_iter().flatten().map(|pair| (text(&pair["name"]), text(&pair["value"])))
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}
