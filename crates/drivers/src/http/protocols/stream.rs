//! One HTTP/2 stream: builds its request, and collects its response.

use std::pin::Pin;
use std::task::{Poll, ready};

use ::http::header::{CONTENT_ENCODING, CONTENT_LENGTH, CONTENT_TYPE, TE};
use ::http::{HeaderMap, HeaderName, HeaderValue, Method, Request, Uri};
use bytes::Bytes;
use h2::client::{ResponseFuture, SendRequest};
use h2::{Reason, RecvStream};
use history::ErrorKind;

use super::pipe::context;
use super::request::RequestText;
use super::{Protocol, Reply};
use crate::http::http1::{Codings, MAX_BODY, Response};

/// HTTP/2 forbids these (RFC 9113 §8.2.2), or has a pseudo-header for them.
const CONNECTION_HEADERS: [&str; 7] =
    ["host", "connection", "keep-alive", "proxy-connection", "te", "transfer-encoding", "upgrade"];

/// The HTTP/2 head of a request.
pub(super) fn request_head(text: &RequestText<'_>, tls: bool) -> Result<Request<()>, String> {
    let mut head = Request::new(());
    let uri = Uri::builder().scheme(if tls { "https" } else { "http" }).authority(text.header("host").unwrap_or(""));
    let uri = uri.path_and_query(text.path).build();
    *head.uri_mut() = uri.map_err(|error| format!("the address is not valid in HTTP/2: {error}"))?;
    let is_kept =
        |(name, _): &(&str, &str)| !CONNECTION_HEADERS.iter().any(|forbidden| name.eq_ignore_ascii_case(forbidden));
    for (name, value) in text.headers().filter(is_kept) {
        let header = HeaderName::from_bytes(name.as_bytes()).ok().zip(HeaderValue::from_str(value).ok());
        let (name, value) = header.ok_or_else(|| format!("the header `{name}` is not valid in HTTP/2"))?;
        head.headers_mut().try_append(name, value).map_err(|_| "the request has too many headers")?;
    }
    if Protocol::from_method(text.method.as_bytes()) == Protocol::Grpc {
        *head.method_mut() = Method::POST;
        head.headers_mut().remove(CONTENT_LENGTH);
        head.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
        head.headers_mut().insert(TE, HeaderValue::from_static("trailers"));
    } else {
        *head.method_mut() = text.method.parse().map_err(|_| format!("`{}` is no method", text.method))?;
    }
    Ok(head)
}

/// A response, complete or not.
#[derive(Default)]
pub(super) struct StreamResponse {
    pub status: u16,
    /// The headers and the trailers.
    pub headers: HeaderMap,
    /// The body, truncated to the stream's limit.
    pub body: Vec<u8>,
    pub length: u64,
}

/// Why a stream has no response.
pub(super) enum StreamError {
    /// The server has not processed it (RFC 9113 §8.7): its id is above the last one of a `GOAWAY`.
    GoneAway,
    /// The server has not processed it, and sent `REFUSED_STREAM`.
    Refused,
    InDoubt(ErrorKind, String),
}

/// A request under way. Dropping it cancels the stream.
pub(super) struct Stream {
    state: StreamState,
    response: StreamResponse,
    /// How much of the body is kept, if not all.
    limit: Option<usize>,
}

enum StreamState {
    Head(ResponseFuture),
    Body(RecvStream),
}

impl Stream {
    pub fn open(
        requests: &mut SendRequest<Bytes>,
        head: Request<()>,
        body: Bytes,
        limit: Option<usize>,
    ) -> Result<Stream, String> {
        let invalid_request = |error: h2::Error| format!("the request is not valid in HTTP/2: {error}");
        let (response, mut upload) = requests.send_request(head, body.is_empty()).map_err(invalid_request)?;
        if !body.is_empty() {
            upload.send_data(body, true).map_err(invalid_request)?;
        }
        Ok(Stream { state: StreamState::Head(response), response: StreamResponse::default(), limit })
    }

    /// The response so far, once its head has arrived.
    pub fn partial(&mut self) -> Option<&mut StreamResponse> {
        matches!(self.state, StreamState::Body(_)).then_some(&mut self.response)
    }

    /// Consumes the data received so far.
    pub fn poll(&mut self) -> Poll<Result<StreamResponse, StreamError>> {
        let context = &mut context();
        let body = loop {
            match &mut self.state {
                StreamState::Body(body) => break body,
                StreamState::Head(head) => {
                    let (head, body) = ready!(Pin::new(head).poll(context)).map_err(before_head)?.into_parts();
                    (self.response.status, self.response.headers) = (head.status.as_u16(), head.headers);
                    self.state = StreamState::Body(body);
                }
            }
        };
        let StreamResponse { body: kept, length, headers, .. } = &mut self.response;
        while let Some(data) = ready!(body.poll_data(context)) {
            let data = data.map_err(in_doubt)?;
            let _ = body.flow_control().release_capacity(data.len());
            *length += data.len() as u64;
            if self.limit.is_none() && kept.len() + data.len() > MAX_BODY {
                let reason = format!("the body is longer than {} MiB", MAX_BODY >> 20);
                return Poll::Ready(Err(StreamError::InDoubt(ErrorKind::Malformed, reason)));
            }
            kept.extend_from_slice(&data[..data.len().min(self.limit.unwrap_or(MAX_BODY) - kept.len())]);
        }
        headers.extend(ready!(body.poll_trailers(context)).map_err(in_doubt)?.unwrap_or_default());
        Poll::Ready(Ok(std::mem::take(&mut self.response)))
    }
}

/// `h2` gives the error of a remote `GOAWAY` only to the streams above its last id.
fn before_head(error: h2::Error) -> StreamError {
    match error.is_remote() {
        true if error.is_go_away() => StreamError::GoneAway,
        true if error.reason() == Some(Reason::REFUSED_STREAM) => StreamError::Refused,
        _ => in_doubt(error),
    }
}

fn in_doubt(error: h2::Error) -> StreamError {
    let kind = match error.reason() {
        _ if error.is_library() => ErrorKind::Malformed,
        Some(Reason::ENHANCE_YOUR_CALM) => ErrorKind::Overloaded,
        _ => ErrorKind::Disconnected,
    };
    StreamError::InDoubt(kind, format!("HTTP/2: {error}"))
}

impl StreamResponse {
    pub fn header(&self, name: &str) -> Option<&[u8]> {
        self.headers.get(name).map(HeaderValue::as_bytes)
    }

    pub(crate) fn codings(&self) -> Codings {
        Codings::from_headers(self.headers.get_all(CONTENT_ENCODING).iter().map(HeaderValue::as_bytes))
    }

    /// The reply to an HTTP request, with its body decompressed.
    pub fn into_http_reply(mut self, limit: Option<usize>) -> Reply {
        let codings = self.codings();
        let body = std::mem::take(&mut self.body);
        let body = match limit {
            Some(limit) => Ok(codings.decode_beginning(body, limit)),
            None => codings.decode(body),
        };
        self.reply(body.map(|body| (self.status, body)), limit)
    }

    /// The headers, as the head of an HTTP/1.1 response.
    pub fn head(&self) -> Vec<u8> {
        let mut head = format!("HTTP/1.1 {} \r\n", self.status).into_bytes();
        for (name, value) in &self.headers {
            [name.as_ref(), &b": "[..], value.as_bytes(), b"\r\n"].iter().for_each(|it| head.extend(*it));
        }
        head.extend(b"\r\n");
        head
    }

    /// The reply with this status and body. An exchange that wants no body gets no headers either.
    pub fn reply(&self, decoded: Result<(u16, Vec<u8>), String>, limit: Option<usize>) -> Reply {
        let (status, body) = match decoded {
            Ok(decoded) => decoded,
            Err(reason) => return Reply::InDoubt(ErrorKind::Malformed, reason),
        };
        let head = if limit == Some(0) { Vec::new() } else { self.head() };
        Reply::Response { head, response: Response { status, body, close: false }, length: self.length }
    }
}
