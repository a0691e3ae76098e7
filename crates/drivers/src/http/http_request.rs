//! Parses HTTP/1.x requests as far as a proxy needs to forward them: their length, whether they are
//! idempotent, and whether the connection stays open.

use std::mem::MaybeUninit;

use crate::http::http1::{BodyReader, Framing, MAX_HEAD};

/// What a proxy needs to know to forward a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RequestHead {
    /// Its whole length, with its body.
    pub length: usize,
    /// The method is `HEAD`, so the response has no body.
    pub head: bool,
    /// Whether it may be sent twice: that changes nothing (RFC 9110 §9.2.2).
    pub idempotent: bool,
    /// The client wants to end the connection afterwards.
    pub close: bool,
}

/// Reads the request at the front of `bytes`; `None` if it is not complete.
///
/// # Errors
/// If the request is malformed. The connection is then unusable.
pub fn read_request(bytes: &[u8]) -> Result<Option<RequestHead>, String> {
    let Some(RequestStart { head, mut body, .. }) = RequestStart::read(bytes)? else { return Ok(None) };
    let length = head.length + body.read(&bytes[head.length..], |_| {})?;
    if body.min_length() > 64 << 20 {
        return Err("the body is longer than 64 MiB".into());
    }
    Ok(body.is_complete(false).then_some(RequestHead { length, ..head }))
}

/// A request whose body may still be on its way.
#[derive(Clone, Debug)]
pub struct RequestStart {
    /// Its `length` is that of the head alone.
    pub head: RequestHead,
    /// Finds the end of the body.
    pub body: BodyReader,
    /// The client waits for `100 Continue` before it sends the body.
    pub expects_continue: bool,
}

impl RequestStart {
    /// Reads the head at the front of `bytes`; `None` if it is not complete.
    ///
    /// # Errors
    /// As [`read_request`].
    pub fn read(bytes: &[u8]) -> Result<Option<RequestStart>, String> {
        let mut headers = [MaybeUninit::uninit(); 256];
        let mut request = httparse::Request::new(&mut []);
        let length = match request.parse_with_uninit_headers(bytes, &mut headers) {
            Ok(httparse::Status::Complete(length)) => length,
            Ok(httparse::Status::Partial) if bytes.len() <= MAX_HEAD => return Ok(None),
            Ok(_) | Err(httparse::Error::TooManyHeaders) => return Err("request head is too long".into()),
            Err(httparse::Error::Version) => return Err("only HTTP/1.0 and HTTP/1.1 are spoken here".into()),
            Err(_) => return Err("that is no HTTP request".into()),
        };
        let method = request.method.unwrap_or_default();
        let persistent = request.version == Some(1);
        let fields = Framing::read(request.headers, persistent)?;
        let head = RequestHead {
            length,
            head: method == "HEAD",
            idempotent: matches!(method, "GET" | "HEAD" | "PUT" | "DELETE" | "OPTIONS" | "TRACE"),
            close: fields.close,
        };
        let expects_continue = persistent && request.headers.iter().any(|it| it.name.eq_ignore_ascii_case("expect"));
        // Without a length a request has no body (RFC 9112 §6.3).
        let body = fields.body.unwrap_or(BodyReader::with_length(0));
        Ok(Some(RequestStart { head, body, expects_continue }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<Option<(usize, bool, bool)>, String> {
        read_request(text.as_bytes()).map(|found| found.map(|it| (it.length, it.idempotent, it.close)))
    }

    #[test]
    fn a_request_ends_where_its_headers_say() {
        assert_eq!(read("GET / HTTP/1.1\r\nHost: a\r\n\r\nGET"), Ok(Some((27, true, false))));
        assert_eq!(read("POST /a HTTP/1.1\r\nContent-Length: 3\r\n\r\nabcGET"), Ok(Some((42, false, false))));
        assert_eq!(read("POST /a HTTP/1.1\r\nContent-Length: 3\r\n\r\nab"), Ok(None));
        assert_eq!(
            read("PUT / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n1\r\na\r\n0\r\n\r\nGET"),
            Ok(Some((57, true, false)))
        );
        assert_eq!(read("GET / HTTP/1.0\r\n\r\n"), Ok(Some((18, true, true))));
        assert_eq!(read("GET / HTTP/1.1\r\nConnection: close\r\n\r\n"), Ok(Some((37, true, true))));
        assert_eq!(read("GET / HTTP/1.1\r\n"), Ok(None));
    }

    #[test]
    fn what_is_no_request_is_refused() {
        for wrong in ["hello\r\n\r\n", "GET / HTTP/2\r\n\r\n", "POST / HTTP/1.1\r\nContent-Length: x\r\n\r\n"] {
            assert!(read(wrong).is_err(), "{wrong}");
        }
        assert!(read_request(&vec![b'a'; 70_000]).is_err());
    }
}
