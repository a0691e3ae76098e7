//! Builds the request that follows a redirect, as the Fetch standard specifies ("HTTP-redirect
//! fetch"). No request leaves for a server that is neither a node nor a further host of the plan.

use std::fmt::Write as _;

use base::NodeId;
use plan::secret::is_secret_name;
use url::{Host, Origin, Position, Url};

use crate::http::http1;

/// The servers that steps may contact: the nodes, and after them the further hosts of the plan.
pub(super) struct KnownServers {
    /// The `host:port` of each.
    pub hosts: Vec<String>,
    pub further: Vec<Origin>,
}

impl KnownServers {
    pub(super) fn nodes(&self) -> usize {
        self.hosts.len() - self.further.len()
    }
}

/// One request of a step.
#[derive(Clone, Debug, Default)]
pub(super) struct StepRequest {
    pub node: NodeId,
    pub method: String,
    /// The step's own `Host`, instead of the node's address.
    pub host: Option<String>,
    /// With the query.
    pub path: String,
    /// The step's header lines, without `Host` and `Cookie`.
    headers: Vec<String>,
    /// The step's own cookies: `name=value`.
    cookies: Vec<String>,
    pub body: Vec<u8>,
    /// How many redirects have led here.
    pub redirects: usize,
    /// The step's `keep_method`.
    pub keeps_method: bool,
}

impl StepRequest {
    /// The request that a step begins with. `page`: the path that the user requested last.
    pub(super) fn first([method, path, headers, body]: [&str; 4], page: &str) -> StepRequest {
        let link = || Url::parse(&format!("http://node{page}")).ok()?.join(path).ok().filter(|url| url.has_host());
        let path = if path.starts_with('/') {
            path.to_string()
        } else {
            link().map_or_else(|| format!("/{path}"), |url| target(&url).to_string())
        };
        let mut request = StepRequest { method: method.into(), path, body: body.into(), ..StepRequest::default() };
        for line in headers.lines() {
            match line.split_once(':') {
                Some((name, value)) if name.eq_ignore_ascii_case("host") => request.host = Some(value.trim().into()),
                Some((name, value)) if name.eq_ignore_ascii_case("cookie") => {
                    request
                        .cookies
                        .extend(value.split(';').map(str::trim).filter(|it| !it.is_empty()).map(String::from));
                }
                _ => request.headers.push(line.into()),
            }
        }
        request
    }

    /// The server that an absolute URL names, if it is a known one. `self.node` is where the request
    /// goes otherwise.
    pub(super) fn server_of(&self, url: &Url, servers: &KnownServers) -> Option<NodeId> {
        let nodes = &servers.hosts[..servers.nodes()];
        let further = servers.further.iter().position(|origin| *origin == url.origin());
        let further = further.map(|index| NodeId((nodes.len() + index) as u16));
        let is_on_node = self.node.index() < nodes.len();
        let same = || (is_on_node && is_server(url, self.authority(&servers.hosts))).then_some(self.node);
        further.or_else(same).or_else(|| node_of(url, nodes))
    }

    /// The value of `Host`.
    pub(super) fn authority<'a>(&'a self, hosts: &'a [String]) -> &'a str {
        self.host.as_ref().unwrap_or(&hosts[self.node.index()])
    }

    /// The request's URL, always with the scheme `http`, which does not matter here.
    pub(super) fn url(&self, hosts: &[String]) -> Option<Url> {
        Url::parse(&format!("http://{}{}", self.authority(hosts), self.path)).ok()
    }

    /// The header lines, with one `Cookie` for the stored cookies and the step's own, which win.
    pub(super) fn header_lines(&self, stored: &[(&str, &str)]) -> String {
        let mut lines: String = self.headers.iter().flat_map(|line| [line, "\r\n"]).collect();
        let stored = stored.iter().filter(|(name, _)| !self.cookies.iter().any(|own| cookie_name(own) == *name));
        let cookies: Vec<String> =
            stored.map(|(name, value)| format!("{name}={value}")).chain(self.cookies.clone()).collect();
        if !cookies.is_empty() {
            let _ = write!(lines, "Cookie: {}\r\n", cookies.join("; "));
        }
        lines
    }

    /// The server has replaced or deleted this cookie.
    pub(super) fn drop_cookie(&mut self, name: &str) {
        self.cookies.retain(|own| cookie_name(own) != name);
    }

    /// The request that follows a redirect; `None` if it leads to another site.
    pub(super) fn follow(&self, status: u16, location: &str, servers: &KnownServers) -> Option<StepRequest> {
        let hosts = &servers.hosts;
        let mut here = self.url(&servers.hosts)?;
        let origin = self.node.index().checked_sub(servers.nodes()).map(|further| &servers.further[further]);
        if let Some(origin) = origin {
            here = Url::parse(&format!("{}{}", origin.ascii_serialization(), self.path)).ok()?;
        }
        let url = here.join(location).ok()?;
        let mut next = StepRequest { path: target(&url).into(), redirects: self.redirects + 1, ..self.clone() };
        let is_relative = Url::parse(location).is_err() && url.origin() == here.origin();
        next.node = if is_relative { self.node } else { self.server_of(&url, servers)? };
        if !is_relative && (next.node != self.node || !is_server(&url, self.authority(hosts))) {
            next.host = None;
        }
        // Credentials do not follow to another site.
        if next.node != self.node && next.node.max(self.node).index() >= servers.nodes() {
            next.headers.retain(|line| !is_secret_name(line.split(':').next().unwrap_or_default()));
            next.cookies.clear();
        }
        let loses_body = match status {
            301..=303 if self.keeps_method => true,
            301 | 302 => self.method == "POST",
            303 => self.method != "HEAD",
            _ => false,
        };
        if loses_body {
            next.method = if self.keeps_method { next.method } else { "GET".into() };
            next.body.clear();
            next.headers.retain(|line| !line.to_ascii_lowercase().starts_with("content-"));
        }
        Some(next)
    }
}

/// The `Location` of a redirect response.
pub(crate) fn location(answer: &[u8]) -> Option<String> {
    if !answer.starts_with(b"HTTP/1.1 3") && !answer.starts_with(b"HTTP/1.0 3") {
        return None;
    }
    let mut headers = http1::headers(answer).into_iter();
    headers.find(|(name, _)| name.eq_ignore_ascii_case("location")).map(|(_, value)| value)
}

/// The node that a location names, if its path is the one that was requested.
pub(crate) fn node(location: &str, requested: &str, hosts: &[String]) -> Option<NodeId> {
    let url = if location.starts_with("//") { Url::parse(&format!("http:{location}")) } else { Url::parse(location) };
    let url = url.ok()?;
    node_of(&url, hosts).filter(|_| url.join(requested).is_ok_and(|requested| target(&requested) == target(&url)))
}

/// The node that a URL names. All loopback names of this machine count as the same host.
fn node_of(url: &Url, hosts: &[String]) -> Option<NodeId> {
    let is_local = |url: &Url| match url.host() {
        Some(Host::Ipv4(ip)) => ip.is_loopback() || ip.is_unspecified(),
        Some(Host::Ipv6(ip)) => ip.is_loopback(),
        name => name == Some(Host::Domain("localhost")),
    };
    let is_alias = |authority: Url| is_local(url) && is_local(&authority) && authority.port() == url.port();
    let index = hosts.iter().position(|authority| is_server(url, authority));
    let index =
        index.or_else(|| hosts.iter().position(|authority| with_scheme_of(url, authority).is_some_and(is_alias)))?;
    Some(NodeId(index as u16))
}

/// Whether the address names this `host` or `host:port`; either may leave out the usual port.
fn is_server(url: &Url, authority: &str) -> bool {
    with_scheme_of(url, authority).is_some_and(|own| own.origin() == url.origin())
}

fn with_scheme_of(url: &Url, authority: &str) -> Option<Url> {
    let scheme = Some(url.scheme()).filter(|scheme| matches!(*scheme, "http" | "https"))?;
    Url::parse(&format!("{scheme}://{authority}")).ok()
}

/// Path and query.
fn target(url: &Url) -> &str {
    &url[Position::BeforePath..Position::AfterQuery]
}

fn cookie_name(pair: &str) -> &str {
    pair.split('=').next().unwrap_or_default().trim()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hosts() -> [String; 2] {
        ["127.0.0.1:80".to_string(), "127.0.0.1:81".to_string()]
    }

    fn servers() -> KnownServers {
        KnownServers { hosts: hosts().into(), further: Vec::new() }
    }

    #[test]
    fn redirects_reach_further_hosts_without_credentials() {
        let further = vec![Url::parse("https://login.test").unwrap().origin()];
        let servers = KnownServers { hosts: vec!["127.0.0.1:80".into(), "login.test".into()], further };
        let hop = StepRequest::first(["GET", "/", "Authorization: a\r\nCookie: b=c\r\nAccept: d\r\n", ""], "");
        let there = hop.follow(302, "https://login.test:443/in", &servers).unwrap();
        assert_eq!((there.node, &*there.header_lines(&[])), (NodeId(1), "Accept: d\r\n"));
        let next = |location| there.follow(302, location, &servers).map(|next| next.node.0);
        let locations = ["form", "//login.test/a", "http://127.0.0.1/back", "http://login.test/"];
        assert_eq!(locations.map(next), [Some(1), Some(1), Some(0), None]);
    }

    #[test]
    fn redirects_stay_on_our_own_nodes() {
        let hop = StepRequest::first(["GET", "/a/b/c?d=e", "Host: shop.test\r\n", ""], "");
        let follow =
            |location| hop.follow(302, location, &servers()).map(|next| next.url(&hosts()).unwrap().to_string());
        for (location, expected) in [
            ("/x?y=1#z", "http://shop.test/x?y=1"),
            ("../x y/ü", "http://shop.test/a/x%20y/%C3%BC"),
            ("?x=//y", "http://shop.test/a/b/c?x=//y"),
            ("HTTP://SHOP.test:80", "http://shop.test/"),
            ("http://127.0.0.1/x", "http://127.0.0.1/x"),
            ("//localhost:81/x", "http://127.0.0.1:81/x"),
        ] {
            assert_eq!(follow(location).as_deref(), Some(expected));
        }
        for location in ["//elsewhere.test/x", "http://shop.test@elsewhere.test", "http://127.0.0.1:82", "app:open"] {
            assert_eq!(follow(location), None, "{location}");
        }
    }

    #[test]
    fn methods_and_bodies_change_as_in_browsers() {
        let after = |method, status| {
            let hop = StepRequest::first([method, "/", "Content-Type: a/b\r\n", "x"], "");
            let next = hop.follow(status, "/next", &servers()).unwrap();
            format!("{} {}{}", next.method, next.header_lines(&[]), next.body.escape_ascii())
        };
        assert_eq!([after("POST", 301), after("POST", 302), after("PUT", 303)], ["GET "; 3]);
        assert_eq!(after("PUT", 302), "PUT Content-Type: a/b\r\nx");
        assert_eq!(after("POST", 307), "POST Content-Type: a/b\r\nx");
    }

    #[test]
    fn links_are_relative_to_the_last_page() {
        let path = |link| StepRequest::first(["GET", link, "", ""], "/list/all?page=1").path;
        let paths = ["?page=2", "7", "/a/../b", "https://cdn.test/c?d#e", "//a/b"].map(path);
        assert_eq!(paths, ["/list/all?page=2", "/list/7", "/a/../b", "/c?d", "//a/b"]);
    }

    #[test]
    fn a_follower_sends_the_same_request_to_the_leader() {
        let node = |location| node(location, "/kv/3", &hosts());
        assert_eq!(node("http://127.0.0.1:81/kv/3"), Some(NodeId(1)));
        assert_eq!(node("http://localhost:81/kv/3"), Some(NodeId(1)));
        assert_eq!(node("http://127.0.0.1:81/login"), None, "this is another request");
        assert_eq!(node("http://elsewhere.example:81/kv/3"), None);
        assert_eq!(node("/kv/3"), None, "it would be asked the same again");
        let answer = b"HTTP/1.1 307 Moved\r\nlocation: http://h:1/\r\nContent-Length: 0\r\n\r\n";
        assert_eq!(location(answer).as_deref(), Some("http://h:1/"));
    }
}
