//! Reads the requests and commands that go to a node beside the load: `ready` and `leader`, which
//! show whether it serves and whether it leads, `replica`, and `actions`.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use base::NodeId;
use drivers::http::ResponseMatch;
use plan::Table;
use plan::escape::Escape;
use sut::{
    CLIENT_PORT, LeaderProbe, LogProbe, NodeCall, NodeStatus, NodeTemplates, Probe, ProbeError, ReadinessProbe, Servers,
};

const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

/// How much a message shows of each end of an unexpected response. The error may follow a long greeting.
const SHOWN_CHARACTERS: usize = 100;

/// The probes of a node, as the plan defines them.
#[derive(Clone, Default)]
pub struct NodeProbes {
    /// All must succeed. Without any, an open client port is enough.
    ready: Vec<Check>,
    /// So must these: each is a text that the node has logged since its start.
    ready_lines: Vec<String>,
    leader: Option<Check>,
    replica: Option<Check>,
    replica_log: Option<Check>,
    actions: BTreeMap<String, Check>,
}

/// One probe. Its texts are templates.
#[derive(Clone)]
enum Check {
    /// Succeeds if the command exits with 0.
    Command(String),
    /// Succeeds if the response matches.
    Http { port: String, method: String, path: String, matches: ResponseMatch, expect: String },
    /// Succeeds once the response contains `expect`, and fails once it contains `reject` or ends.
    Tcp { port: String, send: String, expect: String, reject: Option<String> },
}

impl NodeProbes {
    /// Reads `ready`, `leader`, `leader_when`, `replica` and `actions`.
    pub fn from_plan(system: &Table<'_>) -> NodeProbes {
        let leader = NodeProbes::leader_from_plan(system).leader;
        let actions = system.table("actions").into_iter().flat_map(|table| {
            table.keys().into_iter().filter_map(move |name| Some((name.to_string(), read_check(&table, name)?)))
        });
        let (ready, ready_lines) = read_ready(system);
        let (replica, replica_log) = read_replica(system);
        NodeProbes { ready, ready_lines, leader, replica, replica_log, actions: actions.collect() }
    }

    /// Reads only `leader` and `leader_when`.
    pub(crate) fn leader_from_plan(system: &Table<'_>) -> NodeProbes {
        let mut leader = read_check(system, "leader");
        match (system.table("leader_when").map(|table| ResponseMatch::from_plan(&table)), leader.as_mut()) {
            (Some(leads), Some(Check::Http { matches, .. })) => *matches = leads,
            (Some(_), _) => {
                let help = "add `leader = \"GET /status\"`; a command answers with its exit code";
                system.error("leader_when", "`leader_when` needs a `leader` that is an HTTP request", help);
            }
            (None, _) => {}
        }
        NodeProbes { leader, ..NodeProbes::default() }
    }

    /// Fills unset probes from `general`.
    #[must_use]
    pub fn or(self, general: &NodeProbes) -> NodeProbes {
        let NodeProbes { ready, ready_lines, .. } = if self.has_ready() { self.clone() } else { general.clone() };
        let NodeProbes { leader, replica, replica_log, actions, .. } = general.clone();
        let has_own_replica = self.replica.is_some() || self.replica_log.is_some();
        let (replica, replica_log) =
            if has_own_replica { (self.replica, self.replica_log) } else { (replica, replica_log) };
        let actions = actions.into_iter().chain(self.actions).collect();
        NodeProbes { ready, ready_lines, leader: self.leader.or(leader), replica, replica_log, actions }
    }

    /// Whether the plan sets `ready`.
    pub fn has_ready(&self) -> bool {
        !self.ready.is_empty() || !self.ready_lines.is_empty()
    }

    /// Reports a `ready` that waits for a line, for nodes whose logs cannot be read while they start.
    pub fn refuse_log_lines(&self, system: &Table<'_>, help: &str) {
        if !self.ready_lines.is_empty() {
            system.error("ready", "only the nodes of `kind = \"command\"` can be ready by their `log`", help);
        }
    }

    /// Whether the plan sets `leader`.
    pub fn has_leader(&self) -> bool {
        self.leader.is_some()
    }

    /// The probe that shows whether this node serves. `fill` fills in a command.
    pub fn readiness(
        &self,
        servers: &Servers<'_>,
        node: NodeId,
        fill: &dyn Fn(&str) -> String,
    ) -> Option<ReadinessProbe> {
        let probe = |check: &Check| match check {
            Check::Command(command) => Some(ReadinessProbe::Command(fill(command))),
            _ => Some(ReadinessProbe::Request(
                check.request(servers, node, PROBE_TIMEOUT)?.and_check(|passed| passed.map(drop)),
            )),
        };
        let logged = |text: &String| {
            let file = servers.site.node_folder(node).join("log");
            Some(ReadinessProbe::Log(LogProbe { file, text: NodeTemplates::new(servers, node).text(text) }))
        };
        // A look at the log costs the least, so it comes first.
        let mut probes =
            self.ready_lines.iter().map(logged).chain(self.ready.iter().map(probe)).collect::<Option<Vec<_>>>()?;
        match probes.len() {
            0 => Some(ReadinessProbe::Request(Probe::open_port(servers.address(node, CLIENT_PORT)?, PROBE_TIMEOUT))),
            1 => probes.pop(),
            _ => Some(ReadinessProbe::All(probes)),
        }
    }

    /// The probe that shows whether this node leads.
    pub fn leader(&self, servers: &Servers<'_>, node: NodeId, fill: &dyn Fn(&str) -> String) -> Option<LeaderProbe> {
        let status =
            |passed: Result<Vec<u8>, ProbeError>| Ok(NodeStatus { leads: passed.is_ok(), ..NodeStatus::default() });
        match self.leader.as_ref()? {
            Check::Command(command) => Some(LeaderProbe::Command(fill(command))),
            check => Some(LeaderProbe::Request(check.request(servers, node, PROBE_TIMEOUT)?.and_then(status))),
        }
    }

    /// The names of the actions.
    pub fn actions(&self) -> impl Iterator<Item = &String> {
        self.actions.keys()
    }

    /// The call of an action, or without a name that of `replica`.
    pub fn call(
        &self,
        action: Option<&str>,
        servers: &Servers<'_>,
        node: NodeId,
        fill: &dyn Fn(&str) -> String,
    ) -> Option<NodeCall> {
        action.map_or(self.replica.as_ref(), |name| self.actions.get(name))?.call(servers, node, fill)
    }

    /// The call of `replica.log`.
    pub fn log_call(&self, servers: &Servers<'_>, node: NodeId, fill: &dyn Fn(&str) -> String) -> Option<NodeCall> {
        self.replica_log.as_ref()?.call(servers, node, fill)
    }

    /// The templates of the commands and requests, each with the key of its setting.
    pub(crate) fn templates(&self) -> impl Iterator<Item = (&'static str, &String)> {
        self.checks().map(|(key, check)| match check {
            Check::Command(text) | Check::Http { path: text, .. } | Check::Tcp { send: text, .. } => (key, text),
        })
    }

    fn checks(&self) -> impl Iterator<Item = (&'static str, &Check)> {
        let ready = self.ready.iter().map(|check| ("ready", check));
        let others = [("leader", &self.leader), ("replica", &self.replica), ("replica", &self.replica_log)];
        let others = others.into_iter().filter_map(|(key, check)| Some((key, check.as_ref()?)));
        ready.chain(others).chain(self.actions.values().map(|check| ("actions", check)))
    }

    /// Reports probes that go to a port which is not among `ports`, or in plain HTTP to a client
    /// port that speaks TLS.
    pub fn check_ports(&self, system: &Table<'_>, ports: &[&str], uses_tls: bool) {
        for (key, check) in self.checks() {
            match check {
                Check::Http { port, .. } | Check::Tcp { port, .. } if !ports.contains(&port.as_str()) => {
                    system.error(key, format!("there is no port `{port}`"), format!("known: {}", ports.join(", ")));
                }
                Check::Http { port, path, .. } if uses_tls && port == CLIENT_PORT => {
                    let help = format!("use a command: `{key} = \"curl --fail --insecure https://{{addr}}{path}\"`");
                    system.error(key, format!("`{key}` sends plain HTTP, and the nodes speak TLS"), help);
                }
                _ => {}
            }
        }
    }
}

impl Check {
    fn call(&self, servers: &Servers<'_>, node: NodeId, fill: &dyn Fn(&str) -> String) -> Option<NodeCall> {
        if let Check::Command(command) = self {
            return (!command.is_empty()).then(|| NodeCall::Command(fill(command)));
        }
        let request = self.request(servers, node, NodeCall::TIMEOUT)?;
        Some(NodeCall::Request(
            request
                .and_then(|response| NodeCall::text(&response.map_err(|error| error.to_string())?).map(NodeCall::Done)),
        ))
    }

    /// The network probe; `None` for a command. Its inner result is the response, or why that did
    /// not match.
    fn request(
        &self,
        servers: &Servers<'_>,
        node: NodeId,
        limit: Duration,
    ) -> Option<Probe<Result<Vec<u8>, ProbeError>>> {
        let templates = NodeTemplates::new(servers, node).with("{prefix}", servers.site.prefix.clone());
        match self {
            Check::Command(_) => None,
            Check::Http { port, method, path, matches, expect } => {
                let address = servers.address(node, port)?;
                let matches = matches.clone();
                let expect = templates.text(expect).into_bytes();
                let read = move |response: drivers::http::http1::Response| {
                    Ok(if !matches.names_status() && response.status >= 300 {
                        Err(ProbeError::Status { address, status: response.status })
                    } else if matches.matches(&response) && contains(&response.body, &expect) {
                        Ok(response.body.to_vec())
                    } else {
                        Err(ProbeError::Rejected(unexpected(address, &response.body)))
                    })
                };
                Some(drivers::http::probe::request(address, method, &templates.text(path), b"", limit, read))
            }
            Check::Tcp { port, send, expect, reject } => {
                let address = servers.address(node, port)?;
                let expect = unescape(&templates.text(expect));
                let reject = reject.as_ref().map(|reject| unescape(&templates.text(reject)));
                let read = move |bytes: &[u8], ended: bool| {
                    let is_rejected = reject.as_ref().is_some_and(|reject| contains(bytes, reject));
                    if !is_rejected && contains(bytes, &expect) {
                        return Some(Ok(Ok(bytes.to_vec())));
                    }
                    (is_rejected || ended).then(|| Ok(Err(ProbeError::Rejected(unexpected(address, bytes)))))
                };
                Some(Probe::new(address, unescape(&templates.text(send)), limit, read))
            }
        }
    }
}

fn contains(bytes: &[u8], part: &[u8]) -> bool {
    part.is_empty() || bytes.windows(part.len()).any(|window| window == part)
}

/// Replaces each `\xNN` by that byte. A text of TOML cannot hold the bytes of a binary protocol.
fn unescape(text: &str) -> Vec<u8> {
    let mut parts = text.split("\\x");
    let mut bytes = Vec::from(parts.next().unwrap_or_default());
    for part in parts {
        let digits = part.get(..2).filter(|digits| digits.bytes().all(|digit| digit.is_ascii_hexdigit()));
        match digits.and_then(|digits| u8::from_str_radix(digits, 16).ok()) {
            Some(byte) => bytes.extend([byte].into_iter().chain(part[2..].bytes())),
            None => bytes.extend("\\x".bytes().chain(part.bytes())),
        }
    }
    bytes
}

fn unexpected(address: SocketAddr, bytes: &[u8]) -> String {
    let mut text = Vec::from_iter(plan::secret::redact_response(&String::from_utf8_lossy(bytes)).trim().chars());
    if text.len() > 2 * SHOWN_CHARACTERS {
        text.splice(SHOWN_CHARACTERS..text.len() - SHOWN_CHARACTERS, " ... ".chars());
    }
    format!("{address} answers `{}`", String::from_iter(text).escape_debug())
}

/// The probes of `ready`, and the texts of those that look at the log.
fn read_ready(system: &Table<'_>) -> (Vec<Check>, Vec<String>) {
    if !system.is_nested("ready") {
        return (read_checks(system, "ready"), Vec::new());
    }
    let mut checks = Vec::new();
    let mut lines = Vec::new();
    for probe in system.unexpanded().one_or_more("ready") {
        let line: Option<String> = probe.get("log");
        if line.as_ref().is_some_and(|line| line.is_empty() || line.contains('\n')) {
            probe.error(
                "log",
                "`log` must be a part of one line",
                "write it like `log = \"ready to accept connections\"`",
            );
        }
        if probe.keys() != ["log"] {
            checks.extend(read_table(&probe));
        }
        lines.extend(line);
    }
    (checks, lines)
}

/// The reads of a replica's data and of its log.
fn read_replica(system: &Table<'_>) -> (Option<Check>, Option<Check>) {
    let tables = if system.is_nested("replica") { system.one_or_more("replica") } else { Vec::new() };
    let Some(table) = tables.first().filter(|table| table.keys().contains(&"log")) else {
        return (read_check(system, "replica"), None);
    };
    let data = if table.keys().len() > 1 { read_check(system, "replica") } else { None };
    (data, table.unexpanded().get("log").map(|text| from_text(table, text)))
}

fn read_check(table: &Table<'_>, key: &str) -> Option<Check> {
    let mut checks = read_checks(table, key);
    if checks.len() > 1 {
        table.error(key, format!("`{key}` is a list"), "write one probe");
    }
    checks.pop()
}

fn read_checks(system: &Table<'_>, key: &str) -> Vec<Check> {
    if system.is_nested(key) {
        return system.unexpanded().one_or_more(key).iter().filter_map(read_table).collect();
    }
    system.unexpanded().get(key).map(|text| from_text(system, text)).into_iter().collect()
}

fn from_text(table: &Table<'_>, text: String) -> Check {
    match text.split_once(' ') {
        Some((method @ ("GET" | "HEAD" | "POST"), path)) if path.starts_with('/') => Check::Http {
            port: CLIENT_PORT.into(),
            method: method.into(),
            path: table.expand(path, Escape::Url),
            matches: ResponseMatch::default(),
            expect: String::new(),
        },
        _ => Check::Command(text),
    }
}

fn read_table(probe: &Table<'_>) -> Option<Check> {
    let port: String = probe.get_or_declared(crate::command::reference::PROBE.fields, "port");
    let [command, get, send, expect, reject] =
        ["command", "get", "send", "expect", "reject"].map(|key| probe.get::<String>(key));
    match (command, get, send) {
        (Some(command), None, None) if probe.keys().iter().all(|key| ["command", "log"].contains(key)) => {
            Some(Check::Command(command))
        }
        (None, Some(path), None) if reject.is_none() && path.starts_with('/') => {
            let path = probe.expand(&path, Escape::Url);
            let expect = expect.unwrap_or_default();
            Some(Check::Http { port, method: "GET".into(), path, matches: ResponseMatch::default(), expect })
        }
        (None, None, send) if expect.is_some() || (send.is_none() && reject.is_none()) => {
            Some(Check::Tcp { port, send: send.unwrap_or_default(), expect: expect.unwrap_or_default(), reject })
        }
        _ => {
            let help = "write `{ command = \"...\" }`, `{ get = \"/health\" }` or `{ send = \"PING\\r\\n\", expect = \"PONG\" }`";
            probe.error("", "these settings do not make one probe", help);
            None
        }
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn an_error_after_a_long_greeting_is_shown() {
        let message = |response: &str| super::unexpected(([127, 0, 0, 1], 1).into(), response.as_bytes());
        assert_eq!(message("-ERR no leader\r\n"), "127.0.0.1:1 answers `-ERR no leader`");
        let long = message(&format!("INFO {}\r\n-ERR no leader\r\n", "é".repeat(1000)));
        assert!(long.contains("`INFO é") && long.contains("é ... é") && long.ends_with("-ERR no leader`"), "{long}");
    }

    #[test]
    fn hexadecimal_escapes_are_bytes_and_other_text_stays() {
        assert_eq!(super::unescape(r"\xdd\x07ok\x00"), b"\xdd\x07ok\x00");
        assert_eq!(super::unescape(r"C:\xyz \x+1 \xé \x"), r"C:\xyz \x+1 \xé \x".as_bytes());
    }
}
