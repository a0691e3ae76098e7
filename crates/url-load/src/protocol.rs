//! Chooses the client for the protocol of `assize load`.

use drivers::http::events::EventRules;
use drivers::http::http_client::HttpClient;
use drivers::http::protocols::{Protocol, ProtocolClient, ProtocolSettings};
use proto::client::Client;

use crate::FixedRequest;

/// The settings of HTTP/2, gRPC and WebSocket. The method `GRPC` or `WS` chooses the latter two.
#[derive(Clone, Default)]
pub struct LoadProtocol {
    /// HTTP/2, and the schema of gRPC.
    pub settings: ProtocolSettings,
    /// How many requests share a connection of HTTP/2; one by default.
    pub streams: Option<usize>,
    /// Set if responses are streams of events.
    pub events: Option<EventRules>,
}

impl std::fmt::Debug for LoadProtocol {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("LoadProtocol").field("http2", &self.settings.http2).field("streams", &self.streams).finish()
    }
}

impl LoadProtocol {
    pub(crate) fn client(&self, request: &FixedRequest) -> Box<dyn Client> {
        let servers = request.requests.len();
        let request = request.clone();
        if !self.settings.http2 && Protocol::from_method(&request.requests[0]) == Protocol::Http {
            return Box::new(HttpClient::new(servers, request));
        }
        let streams = self.streams.unwrap_or(1);
        Box::new(ProtocolClient::multiplexed(servers, self.settings.clone(), streams, move || request.clone()))
    }
}
