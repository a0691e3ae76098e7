//! gRPC over HTTP/2: length-prefixed messages, and the status in the trailers.

use bytes::Bytes;
use prost_reflect::MethodDescriptor;

use super::schema::{self, Schema};
use super::stream::StreamResponse;
use crate::http::http1::{Coding, MAX_BODY};

pub(super) const OK: u16 = 0;
pub(super) const UNIMPLEMENTED: u16 = 12;
const UNKNOWN: u16 = 2;

/// By code.
const STATUS_NAMES: [&str; 17] = [
    "OK",
    "CANCELLED",
    "UNKNOWN",
    "INVALID_ARGUMENT",
    "DEADLINE_EXCEEDED",
    "NOT_FOUND",
    "ALREADY_EXISTS",
    "PERMISSION_DENIED",
    "RESOURCE_EXHAUSTED",
    "FAILED_PRECONDITION",
    "ABORTED",
    "OUT_OF_RANGE",
    "UNIMPLEMENTED",
    "INTERNAL",
    "UNAVAILABLE",
    "DATA_LOSS",
    "UNAUTHENTICATED",
];

/// The name of a gRPC status code; `None` for an HTTP status.
pub fn grpc_status_name(status: u16) -> Option<&'static str> {
    STATUS_NAMES.get(usize::from(status)).copied()
}

/// The JSON for the body of a successful call of the method at `path`.
///
/// # Errors
/// If the method is unknown or the body is malformed.
pub fn decode_grpc_response(schema: &Schema, path: &str, body: &[u8]) -> Result<Vec<u8>, String> {
    schema::decode(&schema.method(path)?, &unframe(body, Coding::Gzip)?, true)
}

/// The body for these messages, uncompressed.
pub(super) fn frame(messages: Vec<Vec<u8>>) -> Bytes {
    let mut body = Vec::new();
    for message in messages {
        body.push(0);
        body.extend((message.len() as u32).to_be_bytes());
        body.extend(message);
    }
    body.into()
}

/// The messages of a response, decompressed.
pub(super) fn messages(response: &StreamResponse) -> Result<Vec<Vec<u8>>, String> {
    unframe(&response.body, Coding::from_name(response.header("grpc-encoding").unwrap_or_default()))
}

/// Removes the whole messages from the body so far, and returns each as JSON.
pub(super) fn take_messages(
    response: &mut StreamResponse,
    method: &MethodDescriptor,
    text_bytes: bool,
) -> Result<Vec<Vec<u8>>, String> {
    let mut rest = &response.body[..];
    while let Some(([_, length @ ..], after)) = rest.split_first_chunk::<5>()
        && let Some(after) = after.get(u32::from_be_bytes(*length) as usize..)
    {
        rest = after;
    }
    let whole = response.body.len() - rest.len();
    let messages =
        unframe(&response.body[..whole], Coding::from_name(response.header("grpc-encoding").unwrap_or_default()))?;
    response.body.drain(..whole);
    messages
        .iter()
        .map(|message| Ok(schema::decode_one(method, message, text_bytes)?.to_string().into_bytes()))
        .collect()
}

fn unframe(mut body: &[u8], coding: Coding) -> Result<Vec<Vec<u8>>, String> {
    const MAX_MESSAGES: usize = 100_000;
    let mut messages = Vec::new();
    let mut total = 0;
    while !body.is_empty() {
        let split = body.split_first_chunk().and_then(|([flag, length @ ..], rest): (&[u8; 5], _)| {
            Some((*flag, rest.split_at_checked(u32::from_be_bytes(*length) as usize)?))
        });
        let (flag, (message, rest)) = split.ok_or("the response ends within a gRPC message")?;
        let message = match flag {
            0 => message.to_vec(),
            1 if coding != Coding::Identity => coding.decode(message.to_vec())?,
            _ => return Err("a gRPC message is compressed in an unknown way".into()),
        };
        total += message.len();
        if total > MAX_BODY || messages.len() == MAX_MESSAGES {
            return Err(format!("the response has more than {} MiB or {MAX_MESSAGES} messages", MAX_BODY >> 20));
        }
        messages.push(message);
        body = rest;
    }
    Ok(messages)
}

/// The status code and its message. The HTTP error of a proxy keeps its HTTP status, so that it is
/// never taken for a code to which the plan gives a meaning.
pub(super) fn status(response: &StreamResponse) -> Result<(u16, String), String> {
    let code = response.header("grpc-status").and_then(|code| str::from_utf8(code).ok()?.parse().ok());
    let message = percent_encoding::percent_decode(response.header("grpc-message").unwrap_or_default());
    match code {
        Some(code) if response.status == 200 => {
            Ok((grpc_status_name(code).map_or(UNKNOWN, |_| code), message.decode_utf8_lossy().into()))
        }
        _ if response.status >= 400 => Ok((response.status, "an HTTP error, not a gRPC response".into())),
        _ => Err(format!("the response is not gRPC: it has HTTP status {} and no `grpc-status`", response.status)),
    }
}

/// The status, and the messages or the error as JSON. Without a method, the body is not decoded.
pub(super) fn to_json(
    response: &StreamResponse,
    method: Option<&MethodDescriptor>,
    text_bytes: bool,
) -> Result<(u16, Vec<u8>), String> {
    let (code, message) = status(response)?;
    let body = match method {
        None => Vec::new(),
        Some(method) if code == OK => schema::decode(method, &messages(response)?, text_bytes)?,
        Some(_) => {
            serde_json::json!({ "code": code, "error": grpc_status_name(code), "message": message }).to_string().into()
        }
    };
    Ok((code, body))
}
