//! Validates the settings of a load, and fills in their defaults.

use std::fmt::Write as _;
use std::time::Duration;

use base::units::parse_duration;
use workload::LoadShape;

use crate::{LoadTarget, basic_authorization, method_of_scheme, redacted};

/// The time limit of `--requests`.
const NO_TIME_LIMIT: Duration = Duration::from_secs(365 * 24 * 3600);

/// Parses the URLs. All must have the same scheme.
///
/// # Errors
/// If a URL is malformed, or the schemes differ.
pub fn parse_replicas(
    urls: &[String],
    parse: impl Fn(&str) -> Result<LoadTarget, String>,
) -> Result<Vec<LoadTarget>, String> {
    let targets: Vec<LoadTarget> = urls.iter().map(|url| parse(url)).collect::<Result<_, _>>()?;
    let scheme = |index: usize| (targets[index].secure, method_of_scheme(&urls[index]));
    match (0..urls.len()).find(|index| scheme(*index) != scheme(0)) {
        Some(other) => Err(format!("`{}` and `{}` differ in their scheme", redacted(&urls[0]), redacted(&urls[other]))),
        None => Ok(targets),
    }
}

/// The body: the text `data`, or the content of the file that `@FILE` names.
///
/// # Errors
/// If the file cannot be read.
pub fn read_body(data: Option<&str>) -> Result<Vec<u8>, String> {
    let data = data.unwrap_or_default();
    let Some(file) = data.strip_prefix('@') else { return Ok(data.as_bytes().to_vec()) };
    std::fs::read(file).map_err(|error| format!("`{file}`: {}", base::io_error::explain(&error)))
}

/// The method: that of the URL's scheme, or else `method`, or else POST with data and GET without.
///
/// # Errors
/// If `method` is malformed, or the scheme allows no choice.
pub fn choose_method(url: &str, method: Option<&str>, data: Option<&str>) -> Result<String, String> {
    let method = match (method_of_scheme(url), method) {
        (Some(_), Some(_)) => return Err("`--method` needs an `http://` or `https://` URL".into()),
        (implied, given) => implied.or(given).unwrap_or(if data.is_some() { "POST" } else { "GET" }),
    };
    if method.is_empty() || !method.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-') {
        return Err(format!("`{method}` is no method"));
    }
    Ok(method.to_string())
}

/// The lengths of the warm-up and of the load.
///
/// # Errors
/// If a time is malformed, or the length is zero.
pub fn warmup_and_length(
    shape: &LoadShape,
    warmup: Option<&str>,
    length: Option<&str>,
) -> Result<(Duration, Duration), String> {
    let shape_length = if shape.ends_by_count() { Some(NO_TIME_LIMIT) } else { shape.default_length() };
    let (default_warmup, default_length) =
        shape_length.map_or((Duration::from_secs(1), Duration::from_secs(10)), |length| (Duration::ZERO, length));
    match length.map_or(Ok(default_length), parse_duration)? {
        length if length.is_zero() => Err("`--for 0s` leaves no time to send anything".into()),
        length => Ok((warmup.map_or(Ok(default_warmup), parse_duration)?, length)),
    }
}

/// The headers that are sent unless the user names them.
pub fn default_headers(body: &[u8], accept_compressed: bool) -> Vec<(&'static str, &'static str)> {
    let content_type = match body.trim_ascii_start().first() {
        Some(b'{' | b'[') => "application/json",
        Some(b'<') => "application/xml",
        _ if std::str::from_utf8(body).is_err() => "application/octet-stream",
        _ => "application/x-www-form-urlencoded",
    };
    let mut defaults = vec![("User-Agent", base::release::USER_AGENT)];
    defaults.extend((!body.is_empty()).then_some(("Content-Type", content_type)));
    defaults.extend(accept_compressed.then_some(("Accept-Encoding", "gzip, br")));
    defaults
}

/// The header lines. Messages quote no values: they may be credentials.
///
/// # Errors
/// If a header is malformed, or the URLs differ in their credentials.
pub fn header_lines(
    user_headers: &[String],
    mut defaults: Vec<(&str, &str)>,
    urls: &[String],
    on_warning: &dyn Fn(String),
) -> Result<String, String> {
    let mut lines = String::new();
    for header in user_headers {
        let is_name = |name: &str| !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_graphic());
        let Some((name, value)) = header.trim().split_once(':').filter(|(name, _)| is_name(name.trim_end())) else {
            let word = header.split([' ', '=', '\r', '\n']).next().unwrap_or_default();
            return Err(format!("`{word}` is no header; write it like `Accept: text/html`"));
        };
        let name = name.trim_end();
        if value.contains(['\r', '\n']) {
            return Err(format!("`{name}` is no header: its value has a line break"));
        }
        let default = defaults.iter().position(|(default, _)| default.eq_ignore_ascii_case(name));
        let replaces_default = default.map(|index| defaults.remove(index)).is_some();
        match &*name.to_ascii_lowercase() {
            _ if replaces_default && value.trim().is_empty() => {}
            "content-length" | "transfer-encoding" => {
                on_warning(format!("`{name}` is left out: the body's own length is sent"))
            }
            _ => _ = write!(lines, "{name}: {}\r\n", value.trim()),
        }
    }
    defaults.iter().for_each(|(name, value)| _ = write!(lines, "{name}: {value}\r\n"));
    let authorization = urls.first().and_then(|url| basic_authorization(url));
    if urls.iter().any(|url| basic_authorization(url) != authorization) {
        return Err("the URLs differ in their `user:password`".into());
    }
    let has_authorization = lines.lines().any(|line| line.to_ascii_lowercase().starts_with("authorization:"));
    Ok(lines + &authorization.filter(|_| !has_authorization).unwrap_or_default())
}
