//! Posts the requests of OTLP to the collector, in the child process.

use std::io::{self, BufRead, Read as _, Write as _};
use std::net::TcpStream;
use std::time::Duration;

use drivers::http::http1::{self, Response, ResponseContext};
use load::{Authorities, Tls};
use url::Position;

use super::OtlpSettings;

/// For connecting, and for each read and write.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Posts each line of the input. `on_error` is told why one did not arrive, and the next is tried all the same.
pub fn forward(settings: &OtlpSettings, input: impl BufRead, on_error: &mut dyn FnMut(String)) {
    let host = &settings.url[Position::BeforeHost..Position::AfterPort];
    for body in input.lines().map_while(Result::ok) {
        match post(settings, host, &body) {
            Ok(response) if (200..300).contains(&response.status) => {
                rejection(&response.body).into_iter().for_each(|why| on_error(format!("`{host}` {why}")));
            }
            Ok(response) => on_error(format!("`{host}` responds with status {}", response.status)),
            Err(error) => on_error(format!("`{host}`: {}", base::io_error::explain(&error))),
        }
    }
}

/// A collector can accept a request, and say in its response that it has rejected points.
fn rejection(body: &[u8]) -> Option<String> {
    let response: serde_json::Value = serde_json::from_slice(body).ok()?;
    let partial = &response["partialSuccess"];
    // JSON has 64-bit numbers as texts, but may also have them as numbers.
    let count = &partial["rejectedDataPoints"];
    let count = count.as_u64().or_else(|| count.as_str()?.parse().ok()).filter(|count| *count > 0)?;
    let message = base::escape::printable_line(partial["errorMessage"].as_str().unwrap_or_default());
    Some(format!("has rejected {count} points: {}", base::text::shortened(&message, 200)))
}

fn post(settings: &OtlpSettings, host: &str, body: &str) -> io::Result<Response> {
    let mut codec = None;
    if settings.url.scheme() == "https" {
        let authorities = settings.certificate.clone().map_or(Authorities::System, Authorities::File);
        codec = Some(Tls::new(&[host.into()], &authorities)?.codec(0)?);
    }
    let mut stream = connect(settings)?;
    let headers = format!("{}Content-Type: application/json\r\nConnection: close\r\n", settings.headers);
    let path = &settings.url[Position::BeforePath..Position::AfterQuery];
    let mut unsent = Vec::new();
    http1::put_request(&mut unsent, "POST", path, host, &headers, body.as_bytes());
    let mut received = Vec::new();
    let mut block = [0; 4096];
    loop {
        // The handshake of TLS has more to send after a read.
        let plain = std::mem::take(&mut unsent);
        stream.write_all(&if let Some(codec) = &mut codec { codec.encrypt(&plain)? } else { plain })?;
        let length = stream.read(&mut block)?;
        match &mut codec {
            Some(codec) => _ = codec.decrypt_all(&block[..length], &mut received)?,
            None => received.extend_from_slice(&block[..length]),
        }
        let context = ResponseContext { head: false, ended: length == 0 };
        match http1::read_final_response(&received, context).map_err(io::Error::other)? {
            Some((response, _)) => return Ok(response),
            None if context.ended => return Err(io::Error::other("it closed the connection without a response")),
            None => {}
        }
    }
}

/// Takes the first address of the host that accepts.
fn connect(settings: &OtlpSettings) -> io::Result<TcpStream> {
    let mut connected = Err(io::Error::other("it has no address"));
    for address in settings.url.socket_addrs(|| None)? {
        connected = connected.or_else(|_| TcpStream::connect_timeout(&address, TIMEOUT));
    }
    let stream = connected?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.set_write_timeout(Some(TIMEOUT))?;
    Ok(stream)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejected_points_are_reported_with_the_reason() {
        let partial = |fields: &str| rejection(format!(r#"{{"partialSuccess": {{{fields}}}}}"#).as_bytes());
        let expected = Some("has rejected 3 points: too old".to_string());
        assert_eq!(partial(r#""rejectedDataPoints": "3", "errorMessage": "too old""#), expected);
        assert_eq!(partial(r#""rejectedDataPoints": 3, "errorMessage": "too old""#), expected);
        assert_eq!(partial(r#""rejectedDataPoints": "0", "errorMessage": "a warning""#), None);
        assert_eq!(partial(""), None);
        assert_eq!(rejection(b""), None);
    }
}
