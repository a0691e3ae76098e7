//! Tells whether a URL in a description means the tested server. No request can go to another one.

use plan::Table;
use sut::{DeploymentInfo, Launch};
use url::{Position, Url};

const LOOPBACK_HOSTS: [&str; 4] = ["localhost", "127.0.0.1", "0.0.0.0", "[::1]"];

#[derive(Clone, Default)]
pub(crate) struct TestedServer {
    /// Those of a server that runs already.
    endpoints: Vec<Url>,
    /// Those of the nodes that serve clients, such as Compose services.
    names: Vec<String>,
}

impl TestedServer {
    pub fn from_plan(root: &Table<'_>, info: &DeploymentInfo) -> TestedServer {
        let has_urls = matches!(info.launch, Launch::Attached(_)) && info.services.is_empty();
        let written: Option<Vec<String>> = if has_urls { root.section("system").get("endpoints") } else { None };
        let parse = |endpoint: &String| {
            let scheme = if endpoint.contains("://") { "" } else { "http://" };
            Url::parse(&format!("{scheme}{endpoint}")).ok()
        };
        TestedServer {
            endpoints: written.iter().flatten().filter_map(parse).collect(),
            names: info.node_names.iter().take(info.serving_nodes()).cloned().collect(),
        }
    }

    /// Such as `https://shop.test`, if it runs already and has one address.
    pub fn origin(&self) -> Option<String> {
        let [only] = &self.endpoints[..] else { return None };
        Some(only.origin().ascii_serialization())
    }

    /// Whether a URL is relative, or names this server.
    pub fn serves(&self, address: &str) -> bool {
        let Ok(url) = Url::parse(address) else { return !address.starts_with("//") };
        if !matches!(url.scheme(), "http" | "https") {
            return false;
        }
        if self.endpoints.is_empty() {
            // The run chooses the ports.
            return is_loopback(&url) || self.names.iter().any(|name| url.host_str() == Some(name));
        }
        self.endpoints.iter().any(|own| {
            let is_same_host = own.host() == url.host() || (is_loopback(own) && is_loopback(&url));
            is_same_host && own.port_or_known_default() == url.port_or_known_default()
        })
    }
}

/// The escaped path and query of a URL. A relative one begins at the root.
pub(crate) fn path_of(address: &str) -> Option<String> {
    let url = Url::parse("http://server.invalid").ok()?.join(address).ok()?;
    let path = &url[Position::BeforePath..Position::AfterQuery];
    // A brace would begin a placeholder.
    path.starts_with('/').then(|| path.replace('{', "%7B"))
}

fn is_loopback(url: &Url) -> bool {
    url.host_str().is_some_and(|host| LOOPBACK_HOSTS.contains(&host))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_means_the_tested_server_or_another() {
        let running = TestedServer { endpoints: vec!["http://127.0.0.1:8000".parse().unwrap()], names: Vec::new() };
        let started = TestedServer { endpoints: Vec::new(), names: vec!["web".into()] };
        for (url, expected) in [
            ("token", [true, true]),
            ("http://localhost:8000/token", [true, true]),
            ("http://localhost:9000/token", [false, true]),
            ("http://web:8000/token", [false, true]),
            ("http://localhost:8000@other.invalid/token", [false, false]),
            ("//other.invalid/token", [false, false]),
            ("file://web/token", [false, false]),
        ] {
            assert_eq!([running.serves(url), started.serves(url)], expected, "{url}");
            assert_eq!(path_of(url).unwrap(), "/token");
        }
    }
}
