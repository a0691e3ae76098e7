//! The driver for `client.kind = "api"`: sends the request that an operation carries, and answers
//! with the whole response. It follows no redirect.

use std::collections::BTreeMap;
use std::net::{SocketAddr, SocketAddrV4};
use std::sync::Arc;
use std::time::Duration;

use base::NodeId;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use drivers::http::http_client::{Exchange, HttpClient};
use drivers::http::http1::{self, Response};
use history::{Answer, Completion, Datum, ErrorKind, Function, Invocation, NIL, Request};
use plan::Table;
use plan::reference::{Section, field};
use proto::client::{Client, fail_or_info};
use sut::tls::{self, TlsTrust};
use sut::{ClientCertificate, ClientTls, Driver, DriverKind, DriverProperties, Servers, TlsSettings};

use super::NAME;

/// The registry entry.
pub const DRIVER: DriverKind = DriverKind::new(
    NAME,
    || vec![SECTION],
    |client, https| {
        Some(Arc::new(ApiDriver { trust: TlsTrust::from_plan(client, https), routes: read_routes(client) }))
    },
);

const SECTION: Section = Section {
    path: "client",
    when: Some(("kind", NAME)),
    about: "Sends the requests of [the workload `api`](recordings.md#openapi-files). The plan needs no `[load]`. `timeout` is ten seconds by default.",
    fields: &[
        field("kind", "`api`", "required", "the driver"),
        field(
            "routes",
            "a list of lists of names",
            "none",
            "for [a recording of several services](recordings.md#the-replay): each recorded host, and its node or its published address. A search fills this in",
        ),
        tls::CA,
        tls::INSECURE,
        tls::CERT,
        tls::KEY,
        tls::SNI,
    ],
};

struct ApiDriver {
    trust: Option<TlsTrust>,
    /// For a value of the header `Host`, the name of a node or a published address.
    routes: BTreeMap<String, String>,
}

fn read_routes(client: &Table<'_>) -> BTreeMap<String, String> {
    let mut routes = BTreeMap::new();
    for route in client.get::<Vec<Vec<String>>>("routes").unwrap_or_default() {
        match <[String; 2]>::try_from(route) {
            Ok([host, target]) => _ = routes.insert(host, target),
            Err(_) => client.error(
                "routes",
                "a route has two entries",
                r#"write it like `["localhost:8025", "127.0.0.1:8025"]`"#,
            ),
        }
    }
    routes
}

impl ApiDriver {
    /// The server of each route; `None` if the system has no such node. Addresses are numbered after the nodes.
    fn routed_servers(&self, servers: &Servers<'_>) -> BTreeMap<String, Option<NodeId>> {
        let name =
            |node: NodeId| servers.info.node_names.get(node.index()).cloned().unwrap_or_else(|| node.to_string());
        let mut names = Vec::from_iter(NodeId::all(servers.hosts.len()).map(name));
        names.extend(self.extra_endpoints(servers).iter().map(ToString::to_string));
        let server = |target: &String| NodeId::all(names.len()).find(|node| names[node.index()] == *target);
        self.routes.iter().map(|(host, target)| (host.clone(), server(target))).collect()
    }
}

impl Driver for ApiDriver {
    fn client(&self, _group: u32, servers: &Servers<'_>) -> Box<dyn Client> {
        let exchange = ApiExchange {
            hosts: servers.hosts.clone(),
            routes: self.routed_servers(servers),
            extra_endpoints: self.extra_endpoints(servers).len(),
            head: String::new(),
        };
        Box::new(HttpClient::new(servers.hosts.len(), exchange))
    }

    fn extra_endpoints(&self, _servers: &Servers<'_>) -> Vec<SocketAddr> {
        self.routes.values().filter_map(|target| target.parse::<SocketAddrV4>().ok()).map(SocketAddr::V4).collect()
    }

    fn functions(&self) -> Vec<Function> {
        vec![Function::Visit, Function::Submit]
    }

    /// One for each request of a pair.
    fn default_processes(&self, _nodes: usize) -> Option<usize> {
        Some(2)
    }

    fn properties(&self) -> DriverProperties {
        DriverProperties {
            only_workload: Some((NAME, NAME)),
            has_script: true,
            default_target: Some("any"),
            default_timeout: Some(Duration::from_secs(10)),
            ..DriverProperties::default()
        }
    }

    fn uses_tls(&self) -> bool {
        self.trust.is_some()
    }

    fn as_tls(&self) -> Option<&dyn ClientTls> {
        Some(self)
    }
}

impl ClientTls for ApiDriver {
    fn settings(&self, servers: &Servers<'_>) -> Option<TlsSettings> {
        Some(self.trust.as_ref()?.settings_at(servers.site, servers.hosts.clone()))
    }

    fn certificate(&self, servers: &Servers<'_>) -> Option<ClientCertificate> {
        self.trust.as_ref()?.certificate(servers.site)
    }
}

struct ApiExchange {
    hosts: Vec<String>,
    routes: BTreeMap<String, Option<NodeId>>,
    extra_endpoints: usize,
    /// The head of the last response.
    head: String,
}

/// The value of a header line, if that is `Host`.
fn host_in(line: &str) -> Option<&str> {
    line.split_once(':').filter(|(name, _)| name.eq_ignore_ascii_case("host")).map(|(_, value)| value.trim())
}

impl Exchange for ApiExchange {
    fn extra_endpoints(&self) -> usize {
        self.extra_endpoints
    }

    fn first_node(&self, invocation: &Invocation, node: NodeId) -> Result<NodeId, String> {
        let headers = invocation.body.get("headers").and_then(Datum::text).unwrap_or_default();
        let route = headers.lines().find_map(host_in).and_then(|host| self.routes.get(host));
        route.map_or(Ok(node), |server| server.ok_or("its entry in `client.routes` names no node".into()))
    }

    fn serves(&self, invocation: &Invocation) -> bool {
        invocation.object == NAME
    }

    /// It serves no register.
    fn put_request(&mut self, _node: NodeId, _request: &Request, _buffer: &mut Vec<u8>) {}

    fn put_invocation(&mut self, node: NodeId, invocation: &Invocation, buffer: &mut Vec<u8>) {
        let text = |name| invocation.body.get(name).and_then(Datum::text).unwrap_or_default();
        let (method, path) = text("request").split_once(' ').unwrap_or_default();
        let lines = text("headers").split_inclusive('\n');
        let host = lines.clone().find_map(host_in).unwrap_or_else(|| &self.hosts[node.index()]);
        let headers = Vec::from_iter(lines.filter(|line| host_in(line).is_none()));
        let raw_body = BASE64.decode(text("base64")).unwrap_or_default();
        let body = if raw_body.is_empty() { text("body").as_bytes() } else { &raw_body };
        http1::put_request(buffer, method, path, host, &headers.concat(), body);
    }

    fn heed(&mut self, _invocation: &Invocation, response: &[u8]) {
        self.head = String::from_utf8_lossy(http1::final_head(response)).into_owned();
    }

    fn completion(&self, request: &Request, response: &Response) -> Completion {
        match response.status {
            ..400 => Completion::ok(NIL),
            429 => Completion::fail(response.error_kind()),
            // That an object is gone is an answer too.
            400..500 if request.function == Function::Visit => Completion::ok(NIL),
            400..500 => Completion::fail(ErrorKind::Precondition),
            _ => fail_or_info(request, response.error_kind()),
        }
    }

    fn answer(&mut self, invocation: &Invocation, _before: &mut Vec<Datum>, response: &Response) -> Option<Answer> {
        let error = if Response::is_good_status(response.status) { String::new() } else { response.excerpt() };
        let body = Datum::map([
            ("status", u32::from(response.status).into()),
            ("head", self.head.as_str().into()),
            ("body", (*String::from_utf8_lossy(&response.body)).into()),
            ("error", error.as_str().into()),
        ]);
        Some(Answer { completion: self.completion(&invocation.request, response), body })
    }
}
