//! The read-only HTTP/1.1 server behind the site and the metrics.
//!
//! One thread runs all connections, and a few others draw pages. No client can hold more than a
//! connection: heads are limited in size and time, bodies are never read, files are streamed, and
//! at the limit of connections the oldest is closed.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::io::{self, Cursor, Read};
use std::net::TcpListener;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use hyper::body::{Body, Frame, SizeHint};
use hyper::header::{self, HeaderValue};
use hyper::http::request::Parts;
use hyper::http::uri::Authority;
use hyper::{Method, Response, StatusCode};
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::task::JoinHandle;

/// Each connection may hold a socket and a file, and the descriptor limit is often 1024.
const MAX_CONNECTIONS: usize = 256;
const MAX_HEAD_BYTES: usize = 64 << 10;
const HEAD_TIMEOUT: Duration = Duration::from_secs(10);
const CHUNK_BYTES: u64 = 64 << 10;

pub(crate) const TEXT: &str = "text/plain; charset=utf-8";
/// A run folder may come from anywhere, so its report gets no access to the site.
pub(crate) const FILE_POLICY: &str = "sandbox allow-scripts; default-src 'none'; style-src 'unsafe-inline'; \
                           script-src 'unsafe-inline'; img-src data:; frame-ancestors 'none'";

/// Answers the head of a request. It may block.
pub(crate) type Responder = Arc<dyn Fn(&Parts) -> Response<StreamedBody> + Send + Sync>;

/// Serves until the process ends, unless the event loop cannot be set up.
pub(crate) fn serve(listener: TcpListener, respond: Responder) -> io::Result<Infallible> {
    listener.set_nonblocking(true)?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().max_blocking_threads(4).build()?;
    runtime.block_on(async {
        let listener = tokio::net::TcpListener::from_std(listener)?;
        let mut connections: VecDeque<JoinHandle<()>> = VecDeque::new();
        loop {
            let accepted = listener.accept().await;
            connections.retain(|connection| !connection.is_finished());
            // An error usually means that descriptors have run out.
            if accepted.is_err() || connections.len() >= MAX_CONNECTIONS {
                connections.pop_front().iter().for_each(JoinHandle::abort);
            }
            match accepted {
                Ok((stream, _)) => connections.push_back(tokio::spawn(handle_connection(stream, Arc::clone(&respond)))),
                Err(_) => tokio::time::sleep(Duration::from_millis(10)).await,
            }
            tokio::task::yield_now().await;
        }
    })
}

async fn handle_connection(stream: tokio::net::TcpStream, respond: Responder) {
    let _ = stream.set_nodelay(true);
    let service = hyper::service::service_fn(|request| {
        let respond = Arc::clone(&respond);
        let (head, _body) = request.into_parts();
        async move {
            let response = tokio::task::spawn_blocking(move || respond(&head)).await;
            Ok::<_, Infallible>(
                response.unwrap_or_else(|_| error_response(StatusCode::INTERNAL_SERVER_ERROR, "a bug in assize")),
            )
        }
    });
    let mut http = hyper::server::conn::http1::Builder::new();
    http.timer(TokioTimer::new()).header_read_timeout(HEAD_TIMEOUT).max_buf_size(MAX_HEAD_BYTES).half_close(true);
    // hyper has answered a malformed request with 400 or 431; other errors are clients that left.
    let _ = http.serve_connection(TokioIo::new(stream), service).await;
}

pub(crate) fn refuse_foreign_host(request: &Parts) -> Option<Response<StreamedBody>> {
    if names_loopback(request) {
        return None;
    }
    Some(error_response(StatusCode::FORBIDDEN, "this site answers only as `localhost` or `127.0.0.1`"))
}

pub(crate) fn refuse_write(request: &Parts) -> Option<Response<StreamedBody>> {
    if [Method::GET, Method::HEAD].contains(&request.method) {
        return None;
    }
    let mut response = error_response(StatusCode::METHOD_NOT_ALLOWED, "this site is read-only");
    response.headers_mut().insert(header::ALLOW, HeaderValue::from_static("GET, HEAD"));
    Some(response)
}

/// Whether the request has one `Host`, and that names loopback. A page from elsewhere can point its
/// own name at 127.0.0.1 (DNS rebinding). Any port is accepted, because tunnels change it.
fn names_loopback(request: &Parts) -> bool {
    let is_loopback = |authority: &Authority| {
        ["localhost", "127.0.0.1", "[::1]"].iter().any(|name| authority.host().eq_ignore_ascii_case(name))
            && !authority.as_str().contains('@')
    };
    let hosts: Vec<&HeaderValue> = request.headers.get_all(header::HOST).iter().collect();
    matches!(hosts[..], [host] if Authority::try_from(host.as_bytes()).is_ok_and(|host| is_loopback(&host)))
        && request.uri.authority().is_none_or(is_loopback)
}

pub(crate) fn response(content_type: &'static str, policy: &'static str, body: StreamedBody) -> Response<StreamedBody> {
    let mut response = Response::new(body);
    for (name, value) in [
        ("content-type", content_type),
        ("content-security-policy", policy),
        ("x-content-type-options", "nosniff"),
        ("cross-origin-resource-policy", "same-origin"),
        ("referrer-policy", "no-referrer"),
        ("cache-control", "no-store"),
    ] {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    response
}

pub(crate) fn error_response(status: StatusCode, why: &str) -> Response<StreamedBody> {
    let mut response = response(TEXT, FILE_POLICY, StreamedBody::from_text(format!("{status}: {why}\n")));
    *response.status_mut() = status;
    response
}

/// A body that is read only as fast as the client takes it. A log that grows is cut at the length
/// that was announced.
pub(crate) struct StreamedBody {
    pub source: Box<dyn Read + Send>,
    pub remaining: u64,
}

impl StreamedBody {
    pub fn from_text(text: String) -> StreamedBody {
        StreamedBody { remaining: text.len() as u64, source: Box::new(Cursor::new(text)) }
    }
}

impl Body for StreamedBody {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        let mut chunk = vec![0; self.remaining.min(CHUNK_BYTES) as usize];
        if chunk.is_empty() {
            return Poll::Ready(None);
        }
        self.remaining -= chunk.len() as u64;
        Poll::Ready(Some(self.source.read_exact(&mut chunk).map(|()| Frame::data(chunk.into()))))
    }

    fn size_hint(&self) -> SizeHint {
        SizeHint::with_exact(self.remaining)
    }
}
