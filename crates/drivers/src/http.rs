//! The HTTP driver, and the HTTP/1.x code that other drivers and the proxy share.
//!
//! - [`DRIVER`]: the registry entry of `client.kind = "http"`.
//! - [`http_template`]: requests from the plan's templates; [`steps`]: those of scenarios.
//! - [`http_client`]: a sans-IO client for any [`Exchange`](http_client::Exchange).
//! - [`protocols`]: the same client over HTTP/2, gRPC and WebSocket.
//! - [`events`]: responses that are streams, on all of these.
//! - [`graphql`]: the errors that come with status 200.
//! - [`http1`], [`http_request`]: parsers of responses and requests.
//! - [`probe`]: single requests beside the load; [`text`]: keys and values as text.

#![forbid(unsafe_code)]

pub mod cookies;
mod driver;
pub mod events;
pub mod graphql;
pub mod http1;
pub mod http_client;
pub mod http_request;
pub mod http_template;
pub mod probe;
pub mod protocols;
mod response_match;
pub mod steps;
mod template;
pub mod text;

pub use driver::{DRIVER, MATCH_FIELDS};
pub use response_match::ResponseMatch;
