//! Runs a client connection of `h2` over two buffers, without a runtime.
//!
//! Writes never block, so one poll does all that can be done, and nothing needs to be woken.

use std::collections::VecDeque;
use std::io;
use std::pin::{Pin, pin};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker};

use base::NodeId;
use base::thread::lock;
use bytes::Bytes;
use h2::client::{Builder, SendRequest};
use proto::client::Effects;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::http::http1::MAX_HEAD;

/// Large, so that flow control does not limit downloads. Data is consumed as it arrives.
const WINDOW_BYTES: u32 = 16 << 20;

/// One HTTP/2 connection.
pub(super) struct PipedConnection {
    pub requests: SendRequest<Bytes>,
    connection: h2::client::Connection<Pipe, Bytes>,
    pipe: Pipe,
    is_closed: bool,
}

pub(super) fn context() -> Context<'static> {
    Context::from_waker(Waker::noop())
}

impl PipedConnection {
    pub fn new() -> PipedConnection {
        let pipe = Pipe::default();
        let mut builder = Builder::new();
        builder
            .enable_push(false)
            .initial_window_size(WINDOW_BYTES)
            .initial_connection_window_size(WINDOW_BYTES)
            .max_header_list_size(MAX_HEAD as u32)
            // Until the server has named its limit.
            .initial_max_send_streams(1)
            // `h2` would expire them by the wall clock, which virtual time must not depend on.
            .max_concurrent_reset_streams(0)
            .max_local_error_reset_streams(None);
        let Poll::Ready(Ok((requests, connection))) = pin!(builder.handshake(pipe.clone())).poll(&mut context()) else {
            unreachable!("a client's handshake only writes, and the pipe takes everything");
        };
        PipedConnection { requests, connection, pipe, is_closed: false }
    }

    /// Takes bytes from the server.
    pub fn feed(&mut self, bytes: &[u8]) {
        lock(&self.pipe.0).input.extend(bytes);
    }

    /// Processes what was fed, and writes what is ready to leave.
    pub fn poll(&mut self, node: NodeId, effects: &mut Effects) {
        self.is_closed = self.is_closed || Pin::new(&mut self.connection).poll(&mut context()).is_ready();
        let output = &mut lock(&self.pipe.0).output;
        if !output.is_empty() {
            effects.write(node, |buffer| buffer.append(output));
        }
    }

    /// Whether nothing more will be read.
    pub fn is_closed(&self) -> bool {
        self.is_closed
    }
}

#[derive(Clone, Default)]
struct Pipe(Arc<Mutex<PipeBuffers>>);

#[derive(Default)]
struct PipeBuffers {
    input: VecDeque<u8>,
    output: Vec<u8>,
}

impl AsyncRead for Pipe {
    fn poll_read(self: Pin<&mut Self>, _: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let input = &mut lock(&self.0).input;
        let (front, _) = input.as_slices();
        if front.is_empty() {
            return Poll::Pending;
        }
        let length = front.len().min(buffer.remaining());
        buffer.put_slice(&front[..length]);
        input.drain(..length);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Pipe {
    fn poll_write(self: Pin<&mut Self>, _: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        lock(&self.0).output.extend_from_slice(bytes);
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}
