//! HTTP/1.x (RFC 9112). A call is named by its method and path, and its reply by the status.
//!
//! Both are reported with their first line. Headers are read only to find the end of the body. The body
//! of a write's success is searched for `ids`.

mod ids;

use std::collections::VecDeque;

use self::ids::IdScanner;
use crate::framing::{LineReader, StreamData, parse_decimal, prefix};
use crate::names::name_with_path;
use crate::protocol::{Decoded, EventSink, ProtocolDecoder, Undecodable, require};
use crate::{Call, CallKind, CallProtocol, CallReply};

/// So much of an unfinished first line is checked, to notice protocols without lines.
const CHECKED_PREFIX_BYTES: usize = 64;

#[derive(Debug, Default)]
pub(crate) struct HttpDecoder {
    requests: HttpStream,
    responses: HttpStream,
    open: VecDeque<RequestMethod>,
}

/// The methods that change how the response is read.
#[derive(Debug, PartialEq)]
enum RequestMethod {
    Head,
    Connect,
    Write,
    Other,
}

#[derive(Debug, Default)]
struct HttpStream {
    lines: LineReader,
    part: MessagePart,
    /// The bytes of a body or a chunk that come before `part`.
    skip: usize,
    /// Set while the message is the success of a write.
    ids: Option<IdScanner>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq)]
enum MessagePart {
    #[default]
    FirstLine,
    /// Also the trailers.
    Headers(BodyFraming),
    ChunkSize,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum BodyFraming {
    /// Whatever the headers say.
    Absent,
    Length(usize),
    Chunked,
}

const UNTIL_CLOSE: BodyFraming = BodyFraming::Length(usize::MAX);

impl ProtocolDecoder for HttpDecoder {
    fn read_client(&mut self, data: &mut StreamData<'_>, events: &mut EventSink<'_>) -> Decoded {
        if self.requests.is_in_message() {
            return self.requests.read_rest(data, events);
        }
        let Some(line) = self.requests.lines.read(data) else {
            let start = prefix(self.requests.lines.unfinished(), CHECKED_PREFIX_BYTES);
            return require(httparse::Request::new(&mut []).parse(start).is_ok());
        };
        let mut request = httparse::Request::new(&mut []);
        require(request.parse(&line).is_ok())?;
        let (Some(method), Some(target)) = (request.method, request.path) else {
            return require(line.trim_ascii().is_empty());
        };
        let call = request_call(method, target);
        self.open.push_back(match method {
            "HEAD" => RequestMethod::Head,
            "CONNECT" => RequestMethod::Connect,
            _ if call.kind == CallKind::Write => RequestMethod::Write,
            _ => RequestMethod::Other,
        });
        self.requests.part = MessagePart::Headers(BodyFraming::Length(0));
        events.send(self.requests.lines.start, call);
        Ok(())
    }

    fn read_server(&mut self, data: &mut StreamData<'_>, events: &mut EventSink<'_>) -> Decoded {
        if self.responses.is_in_message() {
            return self.responses.read_rest(data, events);
        }
        require(!self.open.is_empty() || data.bytes[0].is_ascii_whitespace())?;
        let Some(line) = self.responses.lines.read(data) else { return Ok(()) };
        let mut response = httparse::Response::new(&mut []);
        require(response.parse(&line).is_ok())?;
        let Some(status) = response.code else { return Ok(()) };
        // After `100 Continue` and its like, the server has not acted yet.
        if matches!(status, 100 | 102..=199) {
            self.responses.part = MessagePart::Headers(BodyFraming::Absent);
            return Ok(());
        }
        let method = self.open.pop_front().ok_or(Undecodable)?;
        let reply = CallReply { is_error: status >= 400, ..CallReply::ok(status.to_string()) };
        events.reply(self.responses.lines.start, reply);
        self.responses.ids = (method == RequestMethod::Write && status < 300).then(IdScanner::default);
        let has_body = method != RequestMethod::Head && !matches!(status, 204 | 304);
        self.responses.part = MessagePart::Headers(if has_body { UNTIL_CLOSE } else { BodyFraming::Absent });
        let is_tunnel = status == 101 || (method == RequestMethod::Connect && status < 300);
        require(!is_tunnel)
    }

    fn is_in_reply(&self) -> bool {
        self.responses.is_in_message()
    }
}

impl HttpStream {
    fn is_in_message(&self) -> bool {
        self.skip > 0 || self.part != MessagePart::FirstLine
    }

    /// Reads on after the first line.
    fn read_rest(&mut self, data: &mut StreamData<'_>, events: &mut EventSink<'_>) -> Decoded {
        if self.skip > 0 {
            let body = data.take_up_to(self.skip);
            self.skip -= body.len();
            self.ids.iter_mut().flat_map(|ids| ids.read(body)).for_each(|digest| events.add_id(digest));
            return Ok(());
        }
        let Some(line) = self.lines.read(data) else { return Ok(()) };
        let MessagePart::Headers(framing) = self.part else { return self.start_chunk(&line) };
        self.part = match framing {
            _ if !line.trim_ascii().is_empty() => MessagePart::Headers(framing.with_header(&line)?),
            BodyFraming::Absent => MessagePart::FirstLine,
            BodyFraming::Chunked => MessagePart::ChunkSize,
            BodyFraming::Length(length) => {
                self.skip = length;
                MessagePart::FirstLine
            }
        };
        Ok(())
    }

    fn start_chunk(&mut self, line: &[u8]) -> Decoded {
        match httparse::parse_chunk_size(line) {
            Ok(httparse::Status::Complete((_, 0))) => self.part = MessagePart::Headers(BodyFraming::Absent),
            Ok(httparse::Status::Complete((_, size))) => self.skip = (size as usize).saturating_add("\r\n".len()),
            _ => return Err(Undecodable),
        }
        Ok(())
    }
}

impl BodyFraming {
    fn with_header(self, line: &[u8]) -> Decoded<Self> {
        let Self::Length(_) = self else { return Ok(self) };
        if let Some(length) = header_value(line, b"content-length:") {
            return parse_decimal(length).map(Self::Length).ok_or(Undecodable);
        }
        match header_value(line, b"transfer-encoding:") {
            Some(codings) if codings.to_ascii_lowercase().ends_with(b"chunked") => Ok(Self::Chunked),
            _ => Ok(self),
        }
    }
}

fn header_value<'a>(line: &'a [u8], name: &[u8]) -> Option<&'a [u8]> {
    let (start, value) = line.split_at_checked(name.len())?;
    start.eq_ignore_ascii_case(name).then(|| value.trim_ascii())
}

fn request_call(method: &str, target: &str) -> Call {
    let kind = match method {
        "GET" | "HEAD" | "OPTIONS" | "TRACE" | "QUERY" | "PROPFIND" | "REPORT" => CallKind::Read,
        "CONNECT" => CallKind::Control,
        _ => CallKind::Write,
    };
    let mut path = target.split_once('?').map_or(target, |(path, _query)| path);
    // A request to a proxy has the whole URL as its target.
    if let Some(url) = path.strip_prefix("http://").or(path.strip_prefix("https://")) {
        path = url.find('/').map_or("/", |start| &url[start..]);
    }
    let mut values = Vec::new();
    let name = name_with_path(method, path.as_bytes(), &mut values);
    Call { values, ..Call::new(CallProtocol::Http, name, kind) }
}
