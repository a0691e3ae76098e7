//! The `http-error` fault: requests get an error status, as from a proxy in front of the node.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use plan::reference::field;
use plan::{Share, Table};
use serde::{Deserialize, Serialize};

use crate::fault::FaultEffect;
use crate::flow::FlowFault;
use crate::http::RequestLine;
use crate::registry::{FaultImpact, FaultKind, Requirement};

/// Answers HTTP requests to the targets with an error.
pub static HTTP_ERROR: FaultKind = FaultKind {
    name: "http-error",
    about: "plain HTTP/1.1 requests to the node get an error status, before or after the node has acted on them",
    effect: "the response has no body, and closes its connection; TLS and other protocols pass unchanged",
    reveals: "retries that are applied twice, a 5xx that is taken for a rollback, a status that nobody checks",
    evidence: "how many requests got the status, or that the traffic was not plain HTTP/1.1",
    phrase: Some("HTTP errors were injected{options} on {links}"),
    impact: FaultImpact::ErrorResponse,
    needs: &[Requirement::LinkRules],
    options: &[
        field("status", "whole number", "`503`", "the status of the response, from 400 to 599"),
        field(
            "when",
            "`before` or `after`",
            "`before`",
            "`before`: the node never gets the request; `after`: the error replaces the node's response",
        ),
        field("method", "text", "all", "only requests with this method"),
        field("path", "text", "all", "only requests whose path starts with this text"),
        field("share", "share", "`100%`; 20 % in a random schedule", "the probability that such a request fails"),
        field(
            "limit",
            "whole number",
            "none",
            "at most this many requests fail at each target; not in a random schedule",
        ),
        field("retry_after", "duration", "none", "adds the header `Retry-After`, rounded up to seconds"),
    ],
    read: |table| Some(read(table, table.or_declared(HTTP_ERROR.options, "share"), table.get("limit"))),
    // The kinds of a random schedule have one `share`, and its `limit` belongs to other kinds.
    draw: |table, _| Some(read(table, table.or_declared(crate::LOST_REPLY.options, "share"), None)),
};

/// The options of an `http-error`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct HttpError {
    pub status: u16,
    pub when: ErrorTiming,
    pub share: f64,
    pub limit: Option<u64>,
    method: Option<String>,
    path: Option<String>,
    retry_after: Option<Duration>,
}

/// Whether the error comes before the server has acted, or after.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum ErrorTiming {
    Before,
    After,
}

fn read(table: &Table<'_>, Share(share): Share, limit: Option<u64>) -> Arc<dyn FaultEffect> {
    let timings = [("before", ErrorTiming::Before), ("after", ErrorTiming::After)];
    let error = HttpError {
        status: table.or_declared(HTTP_ERROR.options, "status"),
        when: table.choice("when", &timings).unwrap_or(ErrorTiming::Before),
        share,
        limit,
        method: table.get::<String>("method").map(|method| method.to_ascii_uppercase()),
        path: table.get("path"),
        retry_after: table.get("retry_after"),
    };
    error.validate(table);
    Arc::new(FlowFault::from_http_error(error))
}

impl HttpError {
    fn validate(&self, table: &Table<'_>) {
        if !(400..600).contains(&self.status) {
            table.error("status", format!("`{}` is not an error status", self.status), "write 400 to 599");
        }
        if self.limit == Some(0) {
            table.error("limit", "with this limit no request fails", "write 1 or more, or take it out");
        }
        if let Some(method) = &self.method
            && !RequestLine::is_method(method.as_bytes())
        {
            table.error("method", format!("`{method}` is not an HTTP method"), "write one, like `POST`");
        }
        if let Some(path) = &self.path
            && (!path.starts_with('/') || path.contains(|it: char| it == '*' || !it.is_ascii_graphic()))
        {
            let help = "write it as it is sent, like `/orders/`, without wildcards";
            table.error("path", format!("`{path}` is not the start of a path"), help);
        }
    }

    pub fn matches(&self, request: &RequestLine<'_>) -> bool {
        self.method.as_ref().is_none_or(|method| request.method == method.as_bytes())
            && self.path.as_ref().is_none_or(|path| request.path.starts_with(path.as_bytes()))
    }

    /// It has no body, so it also answers `HEAD`.
    pub fn response(&self) -> Vec<u8> {
        let reason = match self.status {
            429 => "Too Many Requests",
            500 => "Internal Server Error",
            502 => "Bad Gateway",
            503 => "Service Unavailable",
            504 => "Gateway Timeout",
            _ => "Error",
        };
        let mut head = format!("HTTP/1.1 {} {reason}\r\nServer: assize\r\n", self.status);
        if let Some(wait) = self.retry_after {
            head += &format!("Retry-After: {}\r\n", wait.as_secs_f64().ceil());
        }
        head += "Content-Length: 0\r\nConnection: close\r\n\r\n";
        head.into_bytes()
    }
}

impl fmt::Display for HttpError {
    /// `503 after 20 % of POST /charges requests (at most 1)`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let timing = if self.when == ErrorTiming::After { "after" } else { "for" };
        write!(f, "{} {timing} {:.0} % of ", self.status, self.share * 100.0)?;
        self.method.iter().chain(&self.path).try_for_each(|word| write!(f, "{word} "))?;
        f.write_str("requests")?;
        self.limit.iter().try_for_each(|limit| write!(f, " (at most {limit})"))
    }
}
