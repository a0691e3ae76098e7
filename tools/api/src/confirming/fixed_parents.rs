//! Some APIs have everything below one parent that cannot be written, like `/servers/localhost`.
//! Its id comes from its list. Only creations go below it, because it is no object of the run.

use openapi::Endpoint;
use openapi::paths::{is_prefix, parameters};

use crate::file::template::{RequestTemplate, plain_text, url_escaped};
use crate::judging::lists::entries;
use crate::proposing::creations::read_only_lists;
use crate::sending::channel::Sent;
use crate::sending::client::ApiClient;

pub(super) async fn fill_in(client: &mut ApiClient, endpoints: &mut [Endpoint]) -> Sent<()> {
    for list in read_only_lists(endpoints) {
        let response = client.send("list the parents", &RequestTemplate::new("GET", &list)).await?;
        if !response.is_success() {
            continue;
        }
        // One of several would be somebody's.
        let Some([only]) = entries(&response.json).map(Vec::as_slice) else {
            continue;
        };
        let Some(id) = only.get("id").or(only.get("name")) else { continue };
        for endpoint in endpoints.iter_mut().filter(|endpoint| is_prefix(&format!("{list}/{{}}"), &endpoint.path)) {
            let parameter = format!("{{{}}}", parameters(&endpoint.path)[0]);
            endpoint.path = endpoint.path.replacen(&parameter, &url_escaped(&plain_text(id)), 1);
        }
    }
    Ok(())
}
