//! Single HTTP requests outside the load, such as health checks and leader queries.

use std::net::SocketAddr;
use std::time::Duration;

use sut::{Probe, ProbeError};

use crate::http::http1::{self, Response, ResponseContext};

/// One HTTP exchange as a probe. `read` gets the whole response, whatever its status.
pub fn request<T>(
    address: SocketAddr,
    method: &str,
    path: &str,
    body: &[u8],
    limit: Duration,
    read: impl Fn(Response) -> Result<T, String> + Send + 'static,
) -> Probe<T> {
    let mut request = Vec::new();
    http1::put_request(&mut request, method, path, &address.to_string(), "Connection: close\r\n", body);
    let head = method == "HEAD";
    Probe::new(address, request, limit, move |bytes, ended| {
        let answer = http1::read_final_response(bytes, ResponseContext { head, ended }).transpose()?;
        Some(answer.and_then(|(response, _)| read(response)))
    })
}

/// Sends one request and waits at most `limit` for the whole response.
///
/// # Errors
/// There is no response, or it is not HTTP.
pub fn exchange(
    address: SocketAddr,
    method: &str,
    path: &str,
    body: &[u8],
    limit: Duration,
) -> Result<Response, ProbeError> {
    request(address, method, path, body, limit, Ok).send()
}

#[cfg(test)]
mod tests;
