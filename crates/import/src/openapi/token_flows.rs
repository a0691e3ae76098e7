//! The flows of OAuth2 that need no browser (RFC 6749, sections 4.3 and 4.4).

use serde_json::Value;

use crate::openapi::document::{fields, text};

/// A way to exchange credentials for a token.
#[derive(Debug)]
pub struct TokenFlow {
    /// The `grant_type`: `password` or `client_credentials`.
    pub grant: &'static str,
    /// The `tokenUrl`, as it is written.
    pub url: String,
    /// All that the file declares for it.
    pub scopes: Vec<String>,
}

/// Each grant, with the name of its flow in OpenAPI 3 and in Swagger 2.
const GRANTS: [[&str; 3]; 2] =
    [["password", "password", "password"], ["client_credentials", "clientCredentials", "application"]];

pub(crate) fn from_scheme(scheme: &Value) -> impl Iterator<Item = TokenFlow> {
    GRANTS.into_iter().filter_map(move |[grant, name, swagger_name]| {
        let flow = if scheme["flow"] == swagger_name { scheme } else { &scheme["flows"][name] };
        let url = text(&flow["tokenUrl"]);
        let scopes = fields(&flow["scopes"]).map(|(scope, _)| scope.into()).collect();
        (!url.is_empty()).then(|| TokenFlow { grant, url: url.into(), scopes })
    })
}
