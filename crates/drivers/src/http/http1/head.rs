//! Parses the status line and headers of an HTTP response, and derives how its body is framed and
//! whether the connection stays open.

use std::mem::MaybeUninit;

use httparse::{Header, ParserConfig, Status};

use super::coding::Codings;
use super::{BodyReader, MAX_HEAD};

/// The head of a final response.
#[derive(Clone, Debug)]
pub struct ResponseHead {
    /// The status code.
    pub status: u16,
    /// The offset of the head, after any 1xx responses.
    pub start: usize,
    /// The offset at which the head ends and the body begins.
    pub length: usize,
    /// The connection cannot be used after this response.
    pub close: bool,
    pub(super) codings: Codings,
    body: BodyReader,
}

impl ResponseHead {
    /// Reads the head of the final response in `bytes`; `None` if it is not complete. `to_head`:
    /// the request was `HEAD`.
    ///
    /// # Errors
    /// If the response is malformed. The connection is then unusable.
    pub fn read_final(bytes: &[u8], to_head: bool) -> Result<Option<ResponseHead>, String> {
        let mut start = 0;
        loop {
            let read = parse(&bytes[start..], |response, length| {
                let fields = Framing::read(response.headers, response.version == Some(1));
                (response.code.unwrap_or_default(), fields, length)
            })?;
            let Some((status, fields, length)) = read else { return Ok(None) };
            match status {
                0..100 => return Err(format!("{status:03} is not an HTTP status")),
                101 => return Err("the server changes to another protocol, which was not requested".into()),
                100..200 => start += length,
                _ => return Ok(Some(ResponseHead::new(status, fields?, start, start + length, to_head))),
            }
        }
    }

    fn new(status: u16, fields: Framing, start: usize, length: usize, to_head: bool) -> ResponseHead {
        let Framing { body, close, codings } = fields;
        let has_body = !to_head && !matches!(status, 204 | 304);
        // If the end of this response is ambiguous, the connection cannot be reused.
        let misframed = body.as_ref().map_or(has_body, |body| status == 204 && !body.is_complete(false));
        let body = if has_body { body.unwrap_or(BodyReader::until_close()) } else { BodyReader::with_length(0) };
        ResponseHead { status, start, length, close: close || misframed, codings, body }
    }

    /// A reader for the bytes behind the head.
    pub fn body(&self) -> BodyReader {
        self.body.clone()
    }
}

/// The names and values of the headers in the head of one response.
pub(crate) fn headers(head: &[u8]) -> Vec<(String, String)> {
    let owned = |header: &Header<'_>| (header.name.to_string(), String::from_utf8_lossy(header.value).into_owned());
    parse(head, |response, _| response.headers.iter().map(owned).collect()).ok().flatten().unwrap_or_default()
}

/// Appends the headers as `Name: value` lines, without allocating for each.
pub(crate) fn put_header_lines(head: &[u8], lines: &mut String) {
    let put = |header: &Header<'_>| {
        let value = String::from_utf8_lossy(header.value);
        let value = if value.contains('\n') { value.replace(['\r', '\n'], " ").into() } else { value };
        lines.extend([header.name, ": ", &value, "\n"]);
    };
    let _ = parse(head, |response, _| response.headers.iter().for_each(put));
}

/// Parses one head as leniently as browsers do, and hands it to `read` with its length.
fn parse<T>(bytes: &[u8], read: impl FnOnce(&httparse::Response<'_, '_>, usize) -> T) -> Result<Option<T>, String> {
    let mut config = ParserConfig::default();
    config
        .allow_spaces_after_header_name_in_responses(true)
        .allow_multiple_spaces_in_response_status_delimiters(true)
        .allow_obsolete_multiline_headers_in_responses(true)
        .ignore_invalid_headers_in_responses(true);
    // Left uninitialised, so the room costs nothing.
    let mut headers = [const { MaybeUninit::uninit() }; 256];
    let mut response = httparse::Response::new(&mut []);
    match config.parse_response_with_uninit_headers(&mut response, bytes, &mut headers) {
        Ok(Status::Complete(length)) => Ok(Some(read(&response, length))),
        Ok(Status::Partial) if bytes.len() <= MAX_HEAD => Ok(None),
        Ok(Status::Partial) | Err(httparse::Error::TooManyHeaders) => Err("response head is too long".into()),
        Err(error) if response.code.is_some() => Err(format!("response head: {error}")),
        Err(_) => {
            let text = String::from_utf8_lossy(&bytes[..bytes.len().min(60)]);
            let line = text.trim_start().lines().next().unwrap_or_default();
            Err(format!("`{}` is not an HTTP/1.1 status line", line.escape_debug()))
        }
    }
}

/// The body framing and connection handling that a message's headers specify.
pub(crate) struct Framing {
    /// `None` if no header determines where the body ends.
    pub body: Option<BodyReader>,
    pub close: bool,
    codings: Codings,
}

impl Framing {
    /// `persistent`: whether this HTTP version keeps connections open by default.
    pub(crate) fn read(headers: &[Header<'_>], persistent: bool) -> Result<Framing, String> {
        let mut length = None;
        let mut transfer = None;
        let mut close = false;
        let mut keep_alive = false;
        let mut codings = Codings::default();
        for Header { name, value } in headers {
            if name.eq_ignore_ascii_case("content-length") {
                length = Some(content_length(value, length)?);
            } else if name.eq_ignore_ascii_case("transfer-encoding") {
                transfer = tokens(value).next_back();
            } else if name.eq_ignore_ascii_case("content-encoding") {
                codings.add(value);
            } else if name.eq_ignore_ascii_case("connection") {
                close |= tokens(value).any(|option| option.eq_ignore_ascii_case(b"close"));
                keep_alive |= tokens(value).any(|option| option.eq_ignore_ascii_case(b"keep-alive"));
            }
        }
        // `identity` was a coding that changes nothing, until RFC 7230 removed it.
        let transfer = transfer.filter(|transfer| !transfer.eq_ignore_ascii_case(b"identity"));
        let body = match transfer {
            Some(transfer) => transfer.eq_ignore_ascii_case(b"chunked").then(BodyReader::chunked),
            None => length.map(BodyReader::with_length),
        };
        // HTTP/1.0 knows no codings, so a connection that used one is not used again (RFC 9112
        // §6.1).
        let close = close || !(persistent || keep_alive) || (!persistent && transfer.is_some());
        Ok(Framing { body, close, codings })
    }
}

/// A `Content-Length` may be repeated, in one line or in several, if all values are equal (RFC 9112
/// §6.3).
fn content_length(value: &[u8], previous: Option<u64>) -> Result<u64, String> {
    let number = |token: &[u8]| str::from_utf8(token).ok().filter(|text| !text.starts_with('+'))?.parse().ok();
    let mut lengths = tokens(value).map(number).chain(previous.map(Some));
    match lengths.next().flatten() {
        Some(length) if lengths.all(|other| other == Some(length)) => Ok(length),
        _ => Err(format!("content-length `{}` is not a number", String::from_utf8_lossy(value))),
    }
}

/// The members of a list in a header.
fn tokens(value: &[u8]) -> impl DoubleEndedIterator<Item = &[u8]> {
    value.split(|byte| *byte == b',').map(<[u8]>::trim_ascii)
}
