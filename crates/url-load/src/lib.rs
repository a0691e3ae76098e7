//! Load-tests one URL without a plan or a consistency model (`assize load`), and counts
//! latencies and status codes.

#![forbid(unsafe_code)]

use std::net::{SocketAddr, TcpStream};
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use balance::Rule;
use base::NodeId;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use drivers::http::graphql;
use drivers::http::http_client::Exchange;
use drivers::http::http1::{self, Response};
use history::{Completion, ErrorKind, Function, Invocation, Phase, Request};
use load::{Authorities, Control, EngineOptions, EngineTeam, Limit, ServerReport, Stage, StageReport, Tick, Tls, Work};
use plan::secret::{REDACTED, is_secret_parameter};
use runner::threads;
use runner::tls::{CONNECT_TIMEOUT, connect_error};
use sut::RunError;
use url::{Position, Url};
use workload::{Generator, LoadShape, Profile};

mod objective;
mod on_agents;
mod page;
mod protocol;
mod results;
mod settings;
mod statuses;
mod targets;

pub use drivers::http::events::EventRules;
pub use drivers::http::protocols::{Protocol, REPLY_HEADER, Schema};
pub use objective::LoadObjective;
pub use on_agents::{AGENT_KIND, agent_load, run_load_on_agents};
pub use page::{TickSeries, page_results, server_results};
pub use protocol::LoadProtocol;
pub use results::run_results;
pub use settings::{choose_method, default_headers, header_lines, parse_replicas, read_body, warmup_and_length};

/// A parsed and resolved URL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LoadTarget {
    /// `host` or `host:port`, as it stands in the URL.
    pub host: String,
    /// The resolved address.
    pub address: SocketAddr,
    /// Path and query.
    pub path: String,
    /// Whether it uses TLS.
    pub secure: bool,
}

impl LoadTarget {
    /// Parses an `http` or `https` URL and resolves its host. The default scheme is `http`.
    ///
    /// # Errors
    /// What is wrong with it.
    pub fn parse(url: &str) -> Result<LoadTarget, String> {
        let url = parse_url(url)?;
        let host = &url[Position::BeforeHost..Position::AfterPort];
        let addresses = url.socket_addrs(|| None).unwrap_or_default();
        // `localhost` has two addresses, and a server may listen on one only.
        let is_reachable =
            |address: &&SocketAddr| addresses.len() > 1 && TcpStream::connect_timeout(address, CONNECT_TIMEOUT).is_ok();
        let address = addresses.iter().find(is_reachable).or(addresses.first());
        let address = *address.ok_or_else(|| format!("there is no address for `{host}`"))?;
        Ok(LoadTarget::at(&url, address))
    }

    /// Parses a URL without resolving the host, for a server on a Unix socket.
    ///
    /// # Errors
    /// What is wrong with it.
    pub fn parse_unresolved(url: &str) -> Result<LoadTarget, String> {
        Ok(LoadTarget::at(&parse_url(url)?, SocketAddr::from(([127, 0, 0, 1], 0))))
    }

    fn at(url: &Url, address: SocketAddr) -> LoadTarget {
        let host = url[Position::BeforeHost..Position::AfterPort].to_string();
        let path = url[Position::BeforePath..Position::AfterQuery].to_string();
        LoadTarget { host, address, path, secure: url.scheme() == "https" }
    }
}

/// The `Authorization` header line for the `user:password@` of a URL, if it has that.
pub fn basic_authorization(url: &str) -> Option<String> {
    let url = parse_url(url).ok().filter(|url| !url.username().is_empty() || url.password().is_some())?;
    let pair = format!("{}:{}", url.username(), url.password().unwrap_or_default());
    let pair: Vec<u8> = percent_encoding::percent_decode_str(&pair).collect();
    Some(format!("Authorization: Basic {}\r\n", STANDARD.encode(pair)))
}

/// A URL as it was typed, without `user:password` and the values of parameters like `token`. It
/// need not be valid: error messages quote it too.
pub fn redacted(url: &str) -> String {
    let (address, query) = url.split_once('?').map_or((url, None), |(address, query)| (address, Some(query)));
    let (scheme, rest) = address.split_at(address.find("://").map_or(0, |at| at + 3));
    let mut shown = match rest.split('/').next().and_then(|authority| authority.rfind('@')) {
        Some(at) => format!("{scheme}{REDACTED}{}", &rest[at..]),
        None => address.to_string(),
    };
    for (index, pair) in query.into_iter().flat_map(|query| query.split('&')).enumerate() {
        shown.push(if index == 0 { '?' } else { '&' });
        match pair.split_once('=').filter(|(name, value)| is_secret_parameter(name, value)) {
            Some((name, _)) => shown.extend([name, "=", REDACTED]),
            None => shown.push_str(pair),
        }
    }
    shown
}

/// `(URL scheme, transport scheme, implied method)`.
const SCHEMES: [(&str, &str, Option<&str>); 6] = [
    ("http", "http", None),
    ("https", "https", None),
    ("grpc", "http", Some("GRPC")),
    ("grpcs", "https", Some("GRPC")),
    ("ws", "http", Some("WS")),
    ("wss", "https", Some("WS")),
];

/// The method for a URL of gRPC or WebSocket.
pub fn method_of_scheme(url: &str) -> Option<&'static str> {
    let (scheme, _) = url.split_once("://")?;
    SCHEMES.iter().find(|(known, ..)| scheme.eq_ignore_ascii_case(known))?.2
}

fn parse_url(typed: &str) -> Result<Url, String> {
    let split = typed.split_once("://").filter(|(scheme, _)| !scheme.contains(['/', '?']));
    let (scheme, rest) = split.unwrap_or(("http", typed));
    let Some((_, scheme, _)) = SCHEMES.iter().find(|(known, ..)| scheme.eq_ignore_ascii_case(known)) else {
        return Err(format!("`{scheme}://` is neither `http://` nor `https://`, `grpc(s)://` or `ws(s)://`"));
    };
    // The parser would take the first word of the path for the host.
    let url =
        if rest.starts_with('/') { Err(url::ParseError::EmptyHost) } else { Url::parse(&format!("{scheme}://{rest}")) };
    url.map_err(|why| {
        format!("`{}` names no server ({why}); write it like `http://127.0.0.1:8080/path`", redacted(typed))
    })
}

/// The request to send, its rate and its duration.
pub struct LoadConfig<'a> {
    /// The URL.
    pub target: LoadTarget,
    /// Further URLs. Each page gets its share of the requests, which are balanced among its replicas.
    pub others: Vec<LoadTarget>,
    /// The balancing rule.
    pub balance: Rule,
    /// The method.
    pub method: String,
    /// Whole lines of headers, each ending in CRLF.
    pub headers: String,
    /// The body.
    pub body: Vec<u8>,
    /// The load profile.
    pub profile: Profile,
    /// The maximum number of requests in flight, each on its own connection.
    pub processes: usize,
    /// The number of load threads, which share the requests and connections.
    pub threads: usize,
    /// The length of the warm-up, which is not measured.
    pub warmup: Duration,
    /// The length of the measured load.
    pub length: Duration,
    /// How long a request may wait for a connection, and again for its answer.
    pub timeout: Duration,
    /// The trusted certificate authorities.
    pub authorities: Authorities,
    /// Stops the load early.
    pub control: &'a Control,
}

/// The settings that [`LoadConfig`] lacks. The default changes nothing.
#[derive(Clone, Debug, Default)]
pub struct LoadExtras {
    /// Stages of users, and a fixed number of requests.
    pub shape: LoadShape,
    /// The PEM files of the client's certificate and its key.
    pub certificate: Option<(PathBuf, PathBuf)>,
    /// The server's name in the TLS handshake, instead of the URL's host.
    pub sni: Option<String>,
    /// Where to connect, instead of the URL's host.
    pub unix_socket: Option<PathBuf>,
    /// HTTP/2, gRPC and WebSocket.
    pub protocol: LoadProtocol,
    /// The redirects, and the statuses of 400 and above, that are successes.
    pub expected_statuses: Vec<u16>,
    /// How many connections of an open loop take turns, if not all of them.
    pub rotation: Option<usize>,
    /// See [`EngineOptions::connection_lifetime`].
    pub connection_lifetime: Option<Duration>,
    /// See [`EngineOptions::traceparent`].
    pub traceparent: bool,
}

/// The results of the load: in total, by server and by agent.
pub struct LoadResults {
    /// The whole load.
    pub outcome: LoadOutcome,
    /// In the order of the URLs; empty with one.
    pub servers: Vec<ServerReport>,
    /// Empty without agents.
    pub agents: report::AgentsReport,
    /// The first error of an HTTP/2, gRPC or WebSocket request that got no response.
    pub first_error: Option<String>,
    /// Incidents, and the parts of a request's time.
    pub clients: measure::ClientStats,
    /// Whether the user ended it early. Its objectives are then unknown.
    pub is_interrupted: bool,
    /// Which address got the load, for each host that has several.
    pub address_notes: Vec<String>,
    /// The statuses and errors over time.
    pub status_windows: Vec<report::StatusWindow>,
}

/// The results of the load.
pub struct LoadOutcome {
    /// Latencies, rates and errors.
    pub report: StageReport,
    /// Answers by status, in order.
    pub statuses: Vec<(u16, u64)>,
    /// Bytes of their bodies.
    pub bytes: u64,
    /// See [`LoadExtras::expected_statuses`].
    pub expected_statuses: Vec<u16>,
}

/// Responses with errors in GraphQL's form are counted under this status, which HTTP does not have.
const GRAPHQL_ERRORS: u16 = 1000;

/// A status of HTTP or gRPC, as outputs show it.
pub fn status_name(status: u16) -> String {
    match status {
        GRAPHQL_ERRORS => "200 with GraphQL errors".into(),
        _ => drivers::http::protocols::grpc_status_name(status).map_or(status.to_string(), str::to_string),
    }
}

fn is_good_status(status: u16, expected: &[u16]) -> bool {
    Response::is_good_status(status) || expected.contains(&status)
}

/// The share of its responses that a server which keeps up has sent when the load ends.
const MIN_SHARE_IN_TIME: f64 = 0.95;

impl LoadOutcome {
    /// Why requests got no response. Error statuses are listed with the statuses.
    pub fn unanswered(&self) -> impl Iterator<Item = (ErrorKind, u64)> {
        self.report.counts.errors().filter(|(kind, _)| *kind != ErrorKind::Unexpected)
    }

    /// The number of responses with a status below 400, an expected one, or gRPC's `OK`.
    pub fn good(&self) -> u64 {
        self.statuses.iter().filter(|(status, _)| self.is_good(*status)).map(|(_, count)| count).sum()
    }

    pub(crate) fn is_good(&self, status: u16) -> bool {
        is_good_status(status, &self.expected_statuses)
    }

    /// [`LoadOutcome::good`] responses per second. If the server has fallen behind, the time in which
    /// it answered its backlog counts too.
    pub fn good_per_s(&self) -> f64 {
        let report = &self.report;
        let has_backlog = (report.answered_in_time as f64) < report.counts.answered as f64 * MIN_SHARE_IN_TIME;
        let length = if has_backlog { report.drained.since(report.started) } else { report.lasted() };
        self.good() as f64 / length.as_secs_f64().max(f64::EPSILON)
    }

    /// The share of requests that got no good answer.
    pub fn error_share(&self) -> f64 {
        match self.report.counts.total() {
            0 => 1.0,
            all => all.saturating_sub(self.good()) as f64 / all as f64,
        }
    }
}

/// Runs the load, and calls `on_tick` four times a second.
///
/// # Errors
/// If the server cannot be reached, or its certificate is not trusted.
pub fn run_load(
    config: &LoadConfig<'_>,
    extras: &LoadExtras,
    mut on_tick: impl FnMut(&Tick),
) -> Result<LoadResults, RunError> {
    let responses = Arc::new(ResponseCounts::default());
    let (options, tls) = engine_options(config, extras, &responses)?;
    let to_run_error = |error| RunError::Unavailable(base::io_error::explain(&error));
    let unrecorded = (0..config.threads).map(|_| None).collect();
    let mut engine = EngineTeam::new(options, unrecorded, Instant::now(), tls.as_ref()).map_err(to_run_error)?;
    engine.use_unix_sockets(std::slice::from_ref(&extras.unix_socket));
    engine.use_pools(&targets::pages(&config.targets()));
    let address_notes = targets::address_notes(config, extras);
    let mut generator = generator(config);
    let first_error = || extras.protocol.settings.first_error();
    // An error before any response, such as an unknown method, would only repeat itself.
    let stop_if_hopeless = || {
        if first_error().is_some() && !responses.has_any.load(Ordering::Relaxed) {
            config.control.stop();
        }
    };
    if !config.warmup.is_zero() {
        engine
            .run(stage(config, extras, Phase::Warmup, &mut *generator), config.control, |_| stop_if_hopeless())
            .map_err(to_run_error)?;
        responses.reset();
    }
    let mut samples = statuses::StatusSamples::default();
    let on_tick = |tick: &Tick| {
        stop_if_hopeless();
        samples.add(tick, &responses.totals().0, &extras.expected_statuses);
        on_tick(tick);
    };
    let report = engine
        .run(stage(config, extras, Phase::Load, &mut *generator), config.control, on_tick)
        .map_err(to_run_error)?;
    if let Some(reason) = first_error().filter(|_| !responses.has_any.load(Ordering::Relaxed)) {
        return Err(RunError::Unavailable(format!("no request was answered: {reason}")));
    }
    let (statuses, bytes) = responses.totals();
    Ok(LoadResults {
        is_interrupted: false,
        address_notes,
        status_windows: samples.into_windows(),
        outcome: LoadOutcome { report, statuses, bytes, expected_statuses: extras.expected_statuses.clone() },
        servers: engine.servers(),
        clients: engine.client_stats(),
        agents: Default::default(),
        first_error: first_error().map(str::to_string),
    })
}

/// Checks that each server is reachable, and builds engine options whose clients count into
/// `responses`.
fn engine_options(
    config: &LoadConfig<'_>,
    extras: &LoadExtras,
    responses: &Arc<ResponseCounts>,
) -> Result<(EngineOptions, Option<Tls>), RunError> {
    let targets = config.targets();
    let tls = config.target.secure.then(|| tls(config, extras, &targets)).transpose();
    let tls = tls.map_err(|error| RunError::Unavailable(error.to_string()))?;
    for (server, target) in targets.iter().enumerate() {
        match (&extras.unix_socket, &tls) {
            (Some(path), _) => UnixStream::connect(path)
                .map(drop)
                .map_err(|error| connect_error(&format!("`{}`", path.display()), &error, "")),
            (None, Some(tls)) => {
                tls.test_handshake(server, target.address, CONNECT_TIMEOUT).map_err(|error| unavailable(target, error))
            }
            (None, None) => TcpStream::connect_timeout(&target.address, CONNECT_TIMEOUT)
                .map(drop)
                .map_err(|error| unavailable(target, error)),
        }?;
    }
    let is_host = |line: &&str| line.to_ascii_lowercase().starts_with("host:");
    let (host_headers, headers): (Vec<&str>, Vec<&str>) = config.headers.split_inclusive("\r\n").partition(is_host);
    let request = |target: &&LoadTarget| {
        let mut bytes = Vec::new();
        let host = host_headers.last().map_or(&*target.host, |line| line["host:".len()..].trim());
        http1::put_request(&mut bytes, &config.method, &target.path, host, &headers.concat(), &config.body);
        bytes
    };
    let requests: Arc<[Vec<u8>]> = targets.iter().map(request).collect();
    let events = extras.protocol.events.clone().map(Arc::new);
    let request = FixedRequest {
        may_be_graphql: requests.iter().any(|request| graphql::may_be_query(request)),
        requests,
        head: config.method == "HEAD",
        events,
        expected_statuses: extras.expected_statuses.clone(),
        responses: Arc::clone(responses),
    };
    let protocol = extras.protocol.clone();
    let servers = targets.len();
    let make = move |_group| protocol.client(&request);
    let mut options = EngineOptions::new(targets.iter().map(|target| target.address).collect(), make);
    options.balance = (servers > 1).then_some(config.balance);
    // A request whose server refuses it must not turn into one for another page.
    options.redirects = targets::pages(&targets).iter().all(|page| *page == 0);
    options.processes = config.processes;
    options.timeout = config.timeout;
    options.rotation = extras.rotation;
    options.connection_lifetime = extras.connection_lifetime;
    options.traceparent = extras.traceparent;
    Ok((options, tls))
}

fn tls(config: &LoadConfig<'_>, extras: &LoadExtras, targets: &[&LoadTarget]) -> std::io::Result<Tls> {
    let names: Vec<String> = targets.iter().map(|target| extras.sni.as_ref().unwrap_or(&target.host).clone()).collect();
    let tls = Tls::new(&names, &config.authorities)?.with_alpn(extras.protocol.settings.alpn(), names.len());
    match &extras.certificate {
        Some((cert, key)) => tls.with_certificate(cert, key),
        None => Ok(tls),
    }
}

fn unavailable(target: &LoadTarget, error: std::io::Error) -> RunError {
    let hint = "`--ca FILE` trusts the certificate in that file, `--insecure` any";
    let address = target.address.to_string();
    let server = if target.host == address { address } else { format!("{} ({address})", target.host) };
    connect_error(&server, &error, hint)
}

fn generator(config: &LoadConfig<'_>) -> Box<dyn Generator> {
    threads::generator(Box::new(ConstantGenerator), config.threads, || Some(Box::new(ConstantGenerator)))
}

fn stage<'a>(
    config: &'a LoadConfig<'_>,
    extras: &'a LoadExtras,
    phase: Phase,
    generator: &'a mut dyn Generator,
) -> Stage<'a> {
    let limit = Limit::Time(if phase == Phase::Warmup { config.warmup } else { config.length });
    let shape = (phase == Phase::Load).then_some(&extras.shape);
    Stage { phase, work: Work::load(&config.profile, generator, limit, shape), drain: config.timeout }
}

/// Generates the same request every time.
struct ConstantGenerator;

impl Generator for ConstantGenerator {
    fn invocation(&mut self, _index: u64, _process: u32) -> Invocation {
        Request::read(0).into()
    }

    fn final_reads(&self) -> Vec<Invocation> {
        Vec::new()
    }
}

/// Response counts over all threads.
struct ResponseCounts {
    statuses: Vec<AtomicU64>,
    bytes: AtomicU64,
    /// Whether there was a response, also in the warm-up.
    has_any: AtomicBool,
}

impl Default for ResponseCounts {
    fn default() -> Self {
        ResponseCounts {
            statuses: (0..=GRAPHQL_ERRORS).map(|_| AtomicU64::new(0)).collect(),
            bytes: AtomicU64::new(0),
            has_any: false.into(),
        }
    }
}

impl ResponseCounts {
    fn reset(&self) {
        self.statuses.iter().chain([&self.bytes]).for_each(|count| count.store(0, Ordering::Relaxed));
    }

    fn totals(&self) -> (Vec<(u16, u64)>, u64) {
        let counts = self.statuses.iter().zip(0..).map(|(count, status)| (status, count.load(Ordering::Relaxed)));
        (counts.filter(|(_, count)| *count > 0).collect(), self.bytes.load(Ordering::Relaxed))
    }
}

/// The bytes of the request, for each server.
#[derive(Clone)]
struct FixedRequest {
    requests: Arc<[Vec<u8>]>,
    head: bool,
    /// Only then are bodies kept.
    may_be_graphql: bool,
    events: Option<Arc<EventRules>>,
    expected_statuses: Vec<u16>,
    responses: Arc<ResponseCounts>,
}

impl Exchange for FixedRequest {
    fn put_request(&mut self, node: NodeId, _request: &Request, buffer: &mut Vec<u8>) {
        buffer.extend_from_slice(&self.requests[node.index()]);
    }

    fn completion(&self, _request: &Request, response: &Response) -> Completion {
        let has_errors = self.may_be_graphql && response.status < 300 && graphql::has_errors(&response.body);
        let status = if has_errors { GRAPHQL_ERRORS } else { response.status.min(GRAPHQL_ERRORS - 1) };
        self.responses.statuses[usize::from(status)].fetch_add(1, Ordering::Relaxed);
        self.responses.has_any.store(true, Ordering::Relaxed);
        // An error status is an answer with a service time, but it meets no latency objective.
        let is_good = is_good_status(status, &self.expected_statuses);
        let error = if is_good { ErrorKind::None } else { ErrorKind::Unexpected };
        Completion { error, ..Completion::ok(0) }
    }

    fn is_head(&self, _request: &Request) -> bool {
        self.head
    }

    fn has_value(&self, _function: Function) -> bool {
        false
    }

    fn body_limit(&self, _invocation: &Invocation) -> Option<usize> {
        (!self.may_be_graphql).then_some(0)
    }

    fn event_rules(&self, _invocation: &Invocation) -> Option<EventRules> {
        self.events.as_deref().cloned()
    }

    fn count_body(&mut self, length: u64) {
        self.responses.bytes.fetch_add(length, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credentials_in_a_url_are_sent_and_not_shown() {
        let url = "http://a:b%40c@127.0.0.1/x@y?page=1&api_key=k";
        assert_eq!(basic_authorization(url).as_deref(), Some("Authorization: Basic YTpiQGM=\r\n"));
        assert_eq!(redacted(url), "http://[redacted]@127.0.0.1/x@y?page=1&api_key=[redacted]");
    }

    #[test]
    fn urls_are_read_as_people_type_them() {
        let read = |url| LoadTarget::parse(url).map(|it| (it.host, it.address.port(), it.path, it.secure));
        assert_eq!(read("http://127.0.0.1:81/a?b=c#d"), Ok(("127.0.0.1:81".into(), 81, "/a?b=c".into(), false)));
        assert_eq!(read("127.0.0.1"), Ok(("127.0.0.1".into(), 80, "/".into(), false)));
        assert_eq!(read("HTTPS://[::1]/x"), Ok(("[::1]".into(), 443, "/x".into(), true)));
        assert_eq!(read("http://127.0.0.1?q"), Ok(("127.0.0.1".into(), 80, "/?q".into(), false)));
        assert_eq!(read("127.0.0.1/a b?u=http://x").unwrap().2, "/a%20b?u=http://x");
        for wrong in ["", "ftp://127.0.0.1/", "http:///path", "http://no.such.name.invalid/"] {
            assert!(read(wrong).is_err(), "{wrong}");
        }
    }
}
