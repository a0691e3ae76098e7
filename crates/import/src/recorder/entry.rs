//! Describes a request and its response as an entry of HAR 1.2.

use base64::Engine as _;
use drivers::http::http1::{ResponseContext, read_final_response};
use serde_json::{Value, json};

use crate::recorder::tap::{TappedExchange, TappedMessage};

/// Parts of the content types whose bodies no replay needs.
const ASSET_TYPES: [&str; 8] = ["image/", "font", "text/css", "javascript", "ecmascript", "wasm", "video/", "audio/"];

pub(crate) fn har_entry(exchange: &TappedExchange, scheme: &str) -> Value {
    let started = jiff::Timestamp::from_millisecond(exchange.started_ms).unwrap_or_default();
    let time_ms = (exchange.ended_ms - exchange.started_ms).max(0);
    let [method, ..] = exchange.request.start_line();
    json!({
        "startedDateTime": format!("{started:.3}"),
        "time": time_ms,
        "request": request(&exchange.request, scheme),
        "response": exchange.response.as_ref().map_or_else(no_response, |message| response(message, method)),
        "cache": {},
        "timings": { "send": 0, "wait": time_ms, "receive": 0 },
    })
}

/// Stands for the connections to a service that have another protocol. Proxies write a tunnel like this.
pub(crate) fn unread_entry(protocol: &str, service: &str, started_ms: i64) -> Value {
    json!({
        "startedDateTime": format!("{:.3}", jiff::Timestamp::from_millisecond(started_ms).unwrap_or_default()),
        "time": 0,
        "request": {
            "method": "CONNECT", "url": format!("http://{service}"), "httpVersion": "", "headers": [], "cookies": [],
            "queryString": [], "headersSize": -1, "bodySize": -1,
        },
        "response": no_response(),
        "cache": {},
        "timings": { "send": 0, "wait": 0, "receive": 0 },
        "_service": service,
        "_unreadProtocol": protocol,
    })
}

fn request(message: &TappedMessage, scheme: &str) -> Value {
    let [method, target, version] = message.start_line();
    let host = message.header("host").unwrap_or("localhost");
    let url = if target.starts_with('/') { format!("{scheme}://{host}{target}") } else { target.into() };
    let (_, query) = target.split_once('?').unwrap_or_default();
    let mut request = json!({
        "method": method,
        "url": url,
        "httpVersion": version,
        "headers": pairs(message.headers()),
        "cookies": cookies(message.header_values("cookie").flat_map(|line| line.split(';'))),
        "queryString": pairs(url::form_urlencoded::parse(query.as_bytes())),
        "headersSize": -1,
        "bodySize": message.body_bytes,
    });
    if !message.body.is_empty() {
        request["postData"] = json!({ "mimeType": message.header("content-type").unwrap_or_default() });
        set_text(&mut request["postData"], &message.body);
    }
    request
}

fn response(message: &TappedMessage, method: &str) -> Value {
    let [version, status, reason] = message.start_line();
    json!({
        "status": status.parse::<u16>().unwrap_or_default(),
        "statusText": reason,
        "httpVersion": version,
        "headers": pairs(message.headers()),
        "cookies": cookies(message.header_values("set-cookie").filter_map(|line| line.split(';').next())),
        "content": content(message, method),
        "redirectURL": message.header("location").unwrap_or_default(),
        "headersSize": -1,
        "bodySize": message.body_bytes,
    })
}

/// As browsers write it.
fn no_response() -> Value {
    json!({
        "status": 0, "statusText": "", "httpVersion": "", "headers": [], "cookies": [],
        "content": { "size": 0, "mimeType": "" }, "redirectURL": "", "headersSize": -1, "bodySize": -1,
    })
}

fn content(message: &TappedMessage, method: &str) -> Value {
    let content_type = message.header("content-type").unwrap_or_default();
    let mut content = json!({ "size": message.body_bytes, "mimeType": content_type });
    if message.is_too_large() || (method == "GET" && is_asset(content_type, &message.body)) {
        return content;
    }
    if let Some(body) = decompressed(message) {
        content["size"] = body.len().into();
        set_text(&mut content, &body);
    }
    content
}

/// Some servers send JSON as `text/javascript`.
fn is_asset(content_type: &str, body: &[u8]) -> bool {
    let content_type = content_type.to_ascii_lowercase();
    let is_json = content_type.contains("script") && matches!(body, [b'{' | b'[', ..]);
    !is_json && ASSET_TYPES.iter().any(|part| content_type.contains(part))
}

fn decompressed(message: &TappedMessage) -> Option<Vec<u8>> {
    // The message's own head would not do: its chunks are already joined.
    let coding = Vec::from_iter(message.header_values("content-encoding")).join(", ");
    let head = format!("HTTP/1.0 200 OK\r\nContent-Encoding: {coding}\r\n\r\n");
    let bytes = [head.as_bytes(), &message.body].concat();
    let (response, _) = read_final_response(&bytes, ResponseContext { head: false, ended: true }).ok()??;
    Some(response.body)
}

fn set_text(object: &mut Value, body: &[u8]) {
    if let Ok(text) = str::from_utf8(body) {
        object["text"] = text.into();
    } else {
        object["text"] = base64::engine::general_purpose::STANDARD.encode(body).into();
        object["encoding"] = "base64".into();
    }
}

fn cookies<'a>(cookies: impl Iterator<Item = &'a str>) -> Value {
    pairs(cookies.filter_map(|cookie| cookie.trim().split_once('=')))
}

pub(super) fn pairs<T: AsRef<str>>(pairs: impl Iterator<Item = (T, T)>) -> Value {
    pairs.map(|(name, value)| json!({ "name": name.as_ref(), "value": value.as_ref() })).collect()
}
