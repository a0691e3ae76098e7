//! Adds to every request the headers of `client.headers` and the signatures of `[client.sign]` and
//! `[client.s3]`.

use std::time::SystemTime;

use base::Time;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use plan::Table;
use plan::template::{DoubledBraces, Template, placeholders};
use ring::hmac;
use sut::{InitOutput, Servers};

use super::reference::SIGN;
use super::s3::S3Signer;

const PLACEHOLDERS: [&str; 6] = ["method", "path", "body", "nonce", "timestamp", "signature"];

/// The headers that all requests share.
#[derive(Clone, Default)]
pub(super) struct CommonHeaders {
    /// Header line templates. Each replaces the request's header of the same name; a line with an
    /// empty value removes that header.
    lines: Vec<String>,
    signer: Option<Signer>,
    /// The first half of each nonce; unique to this client. The request count is the second half.
    client_id: u64,
    request_count: u64,
    s3: Option<S3Signer>,
    init_output: InitOutput,
    /// In virtual time, the date at the start of the run.
    start_date: Option<SystemTime>,
    /// The run's clock.
    pub now: Time,
}

#[derive(Clone)]
struct Signer {
    key: hmac::Key,
    signed_template: String,
    is_base64: bool,
}

impl CommonHeaders {
    pub fn from_plan(client: &Table<'_>) -> CommonHeaders {
        let mut lines = read_lines(client);
        let signer = client.table("sign").and_then(|sign| {
            let signature_lines = read_lines(&sign);
            if !signature_lines.iter().any(|line| line.contains("{signature}")) {
                let help = "add `headers = [\"X-Nonce: {nonce}\", \"X-Signature: {signature}\"]`";
                sign.error("headers", "no header has the `{signature}`", help);
            }
            lines.extend(signature_lines);
            let text = sign.or_declared::<String>(SIGN.fields, "text");
            check_placeholders(&sign, "text", &text);
            let is_base64 = sign.choice_or_declared(SIGN.fields, "encoding", &[("hex", false), ("base64", true)]);
            let key = hmac::Key::new(hmac::HMAC_SHA256, sign.need::<String>("key")?.as_bytes());
            Some(Signer { key, signed_template: text, is_base64 })
        });
        CommonHeaders { lines, signer, s3: S3Signer::from_plan(client), ..CommonHeaders::default() }
    }

    /// A copy for one client. The run's key prefix and the client's `group` seed its nonces.
    pub fn for_client(&self, servers: &Servers<'_>, group: u32) -> CommonHeaders {
        let client_id = base::Fingerprint::of(&(&*servers.site.prefix, group));
        CommonHeaders {
            client_id,
            init_output: servers.info.init_output.clone(),
            start_date: servers.start_date,
            ..self.clone()
        }
    }

    /// Signs the request in `buffer[start..]`, which is for a node, if that is an S3 store.
    pub fn sign_for_s3(&self, buffer: &mut Vec<u8>, start: usize) {
        self.s3.iter().for_each(|signer| _ = signer.apply(buffer, start, self.date(), &self.init_output));
    }

    fn date(&self) -> SystemTime {
        self.start_date.map_or_else(SystemTime::now, |start| start + self.now.since(Time::ZERO))
    }

    /// Adds the headers to the request in `buffer[start..]`.
    pub fn apply(&mut self, buffer: &mut Vec<u8>, start: usize) {
        if self.lines.is_empty() {
            return;
        }
        let Some(head_length) = buffer[start..].windows(4).position(|window| window == b"\r\n\r\n") else { return };
        let request = buffer.split_off(start);
        let head = String::from_utf8_lossy(&request[..head_length]);
        let body = &request[head_length + 4..];
        let added = self.render(&head, body);
        let name = |line: &str| line.split(':').next().unwrap_or_default().to_ascii_lowercase();
        let kept = head.split("\r\n").filter(|line| added.iter().all(|other| name(other) != name(line)));
        for line in kept.chain(added.iter().map(String::as_str).filter(|line| !is_removal(line))).chain([""]) {
            buffer.extend_from_slice(line.as_bytes());
            buffer.extend_from_slice(b"\r\n");
        }
        buffer.extend_from_slice(body);
    }

    fn render(&mut self, head: &str, body: &[u8]) -> Vec<String> {
        self.request_count += 1;
        let mut words = head.split(' ');
        let seconds = self.date().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_secs();
        let mut values = vec![
            ("method", words.next().unwrap_or_default().to_string()),
            ("path", words.next().unwrap_or_default().to_string()),
            ("body", String::from_utf8_lossy(body).into_owned()),
            ("nonce", format!("{:016x}{:016x}", self.client_id, self.request_count)),
            ("timestamp", seconds.to_string()),
        ];
        if let Some(Signer { key, signed_template, is_base64 }) = &self.signer {
            let tag = hmac::sign(key, fill(signed_template, &values).as_bytes());
            values.push(("signature", if *is_base64 { BASE64.encode(tag) } else { hex::encode(tag) }));
        }
        // `{body}` may be signed but not put into a header, because it may contain line breaks.
        values.retain(|(name, _)| *name != "body");
        self.lines.iter().map(|line| self.init_output.fill(&fill(line, &values))).collect()
    }
}

fn is_removal(line: &str) -> bool {
    line.split_once(':').is_some_and(|(_, value)| value.is_empty())
}

fn read_lines(table: &Table<'_>) -> Vec<String> {
    let lines: Vec<String> = table.get("headers").unwrap_or_default();
    let unexpanded: Vec<String> = table.unexpanded().get("headers").unwrap_or_default();
    for (line, unexpanded) in lines.iter().zip(&unexpanded) {
        let name = line.split_once(':').map_or("", |(name, _)| name.trim()).to_ascii_lowercase();
        if name.is_empty() || line.trim().contains(char::is_control) {
            table.error("headers", format!("`{unexpanded}` is not a header"), "write it like `Accept: text/plain`");
        } else if matches!(name.as_str(), "content-length" | "transfer-encoding") {
            table.error("headers", format!("`{name}` is set by assize"), "leave it out");
        }
        check_placeholders(table, "headers", unexpanded);
    }
    lines.iter().map(|line| line.trim().to_string()).collect()
}

fn check_placeholders(table: &Table<'_>, key: &str, text: &str) {
    let mut request_placeholders =
        placeholders(text).filter(|it| it.variable().is_none() && !it.as_str().starts_with(InitOutput::PREFIX));
    if let Some(unknown) = request_placeholders.find(|placeholder| !PLACEHOLDERS.contains(&placeholder.name())) {
        let help = format!("known: {}", PLACEHOLDERS.join(", "));
        table.error(key, format!("unknown placeholder `{}`", unknown.as_str()), help);
    }
}

fn fill(template: &str, values: &[(&str, String)]) -> String {
    let mut out = String::new();
    Template::parse(template, DoubledBraces::Literal, |placeholder| {
        values.iter().find(|(name, _)| *name == placeholder.name())
    })
    .render(&mut out, |out, (_, value)| out.push_str(value));
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn headers_are_replaced_removed_and_signed() {
        let plan = "headers = ['Accept: a', 'X-Key:']\n\
                    sign = { key = 'Jefe', text = '{body}', headers = ['X-Signature: {signature}'] }";
        let document = plan::Document::parse("plan.toml", plan).unwrap();
        let mut buffer =
            b"PUT /a HTTP/1.1\r\naccept: b\r\nX-Key: k\r\nHost: h\r\n\r\nwhat do ya want for nothing?".to_vec();
        CommonHeaders::from_plan(&document.root()).apply(&mut buffer, 0);
        // The signature is that of test case 2 in RFC 4231.
        let expected = "PUT /a HTTP/1.1\r\nHost: h\r\nAccept: a\r\n\
                        X-Signature: 5bdcc146bf60754e6a042426089575c75a003f089d2739839dec58b964ec3843\r\n\r\n\
                        what do ya want for nothing?";
        assert_eq!(String::from_utf8(buffer).unwrap(), expected);
    }
}
