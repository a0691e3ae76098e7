//! Finds the port on which a service serves its clients.

use sut::outside::HostReference;
use sut::words::is_in;

use super::command::joined;
use super::facts::ServiceFacts;

pub(super) const HTTP_PORT: u16 = 80;
pub(super) const FASTCGI_PORT: u16 = 9000;
/// The usual ports of web servers, the likeliest first.
pub(super) const WEB_PORTS: [u16; 6] = [HTTP_PORT, 8080, 8000, 3000, 5000, 4000];
/// Those of debuggers, profilers and live reloading. Such a port may stay closed.
const DEBUG_PORTS: [u16; 12] = [1234, 2345, 5005, 5678, 5858, 6060, 9003, 9229, 9230, 24678, 35729, 40000];
/// Those of SSH, mail, DNS, TLS and gRPC.
const NON_HTTP_PORTS: [u16; 10] = [22, 25, 53, 443, 587, 2222, 8443, 9443, 50051, 50052];
/// Those of Vite, Angular, Storybook and Webpacker.
pub(super) const DEVELOPMENT_PORTS: [u16; 6] = [5173, 5174, 4173, 4200, 6006, 3035];

/// Arguments that a port or an address to listen on follows.
const PORT_OPTIONS: &str = "--port -port port -p -b --bind -S --http --http-port --server.port --urls --listen --addr \
    --address --listen-addr --sql-addr runserver";
const WEB_PORT_VARIABLES: [&str; 6] =
    ["PORT", "HTTP_PORT", "SERVER_PORT", "APP_PORT", "ASPNETCORE_HTTP_PORTS", "ASPNETCORE_URLS"];
/// The variables that move a product from its usual port.
const MOVING_VARIABLES: [(u16, &str); 6] = [
    (5432, "PGPORT"),
    (5432, "POSTGRESQL_PORT_NUMBER"),
    (3306, "MYSQL_TCP_PORT"),
    (6379, "REDIS_PORT_NUMBER"),
    (5672, "RABBITMQ_NODE_PORT"),
    (2181, "ZOOKEEPER_CLIENT_PORT"),
];
/// The default ports of programs and images.
const DEFAULT_PORTS: [(u16, &str); 6] = [
    (FASTCGI_PORT, "fpm"),
    (8000, "uvicorn gunicorn daphne hypercorn runserver fastapi"),
    (5000, "flask"),
    (3000, "rails puma next gitea forgejo redmine"),
    (4000, "phx"),
    (HTTP_PORT, "wordpress nextcloud drupal"),
];
/// Options with which a database has only a Unix socket.
const WITHOUT_TCP: [&str; 3] = ["--port 0 ", "--skip-networking ", "listen_addresses= "];

#[derive(Clone, Copy)]
pub(super) struct ClientPort {
    pub number: u16,
    /// Whether it is from a default, or from a Dockerfile or a variable, which services often share.
    pub is_guess: bool,
}

impl ClientPort {
    /// `dialed`: the ports by which other services name this one.
    pub fn find(facts: &ServiceFacts<'_>, dialed: &[u16]) -> Option<ClientPort> {
        match facts.product.filter(|product| product.is_store()) {
            Some(product) => Some(of_store(facts, product.port, dialed)),
            None => of_program(facts, dialed),
        }
    }

    pub fn may_be_http(self) -> bool {
        !NON_HTTP_PORTS.contains(&self.number)
    }
}

/// A store that lists other ports than its usual one may only publish its admin page.
fn of_store(facts: &ServiceFacts<'_>, usual: u16, dialed: &[u16]) -> ClientPort {
    let environment = &facts.service.spec["environment"];
    let moving = MOVING_VARIABLES.iter().filter(|(port, _)| *port == usual);
    let moved = in_command(facts).into_iter().chain(moving.filter_map(|(_, name)| in_variable(facts, name))).next();
    let listed = facts.service.ports();
    let kept = (dialed.contains(&usual) || listed.contains(&usual)).then_some(usual);
    let settings = format!("{} {environment}", facts.command.text);
    let configured = listed.first().copied().filter(|port| settings.contains(&format!(":{port}")));
    // A URL without a port may be completed by another variable.
    let dialed = dialed.iter().copied().find(|port| *port != HTTP_PORT);
    let command = format!("{} ", facts.command.text);
    ClientPort {
        number: moved.or(kept).or(dialed).or(configured).unwrap_or(usual),
        is_guess: WITHOUT_TCP.iter().any(|option| command.contains(option)),
    }
}

fn of_program(facts: &ServiceFacts<'_>, dialed: &[u16]) -> Option<ClientPort> {
    let listed = facts.service.ports();
    let stated = [in_labels(facts), in_command(facts), dialed.to_vec()].concat();
    let checked = in_healthcheck(facts);
    let variables = Vec::from_iter(WEB_PORT_VARIABLES.iter().filter_map(|name| in_variable(facts, name)));
    let certain = [&listed[..], &stated[..], &checked[..]].concat();
    let debuggers = of_debuggers(facts);
    let is_for_debugger = |port: &u16| {
        let is_confirmed = stated.contains(port) || variables.contains(port) || checked.contains(port);
        debuggers.contains(port) || (DEBUG_PORTS.contains(port) && !is_confirmed)
    };
    let rank = |port: &u16| {
        (
            is_for_debugger(port),
            NON_HTTP_PORTS.contains(port),
            !listed.contains(port),
            !certain.contains(port),
            DEVELOPMENT_PORTS.contains(port),
            !stated.contains(port),
            !variables.contains(port),
            WEB_PORTS.iter().position(|usual| usual == port).unwrap_or(WEB_PORTS.len()),
            !checked.contains(port),
        )
    };
    let best = certain.iter().chain(&variables).chain(&facts.stage.exposed).copied().min_by_key(rank);
    let number = best.filter(|port| !is_for_debugger(port)).or_else(|| by_default(facts)).or(best)?;
    Some(ClientPort { number, is_guess: !certain.contains(&number) || is_for_debugger(&number) })
}

fn by_default(facts: &ServiceFacts<'_>) -> Option<u16> {
    let runs = |names: &str| facts.command.words.any_in(names) || facts.image_with_tag().any_in(names);
    let of_product = facts.product.map(|product| product.port).filter(|port| *port > 0);
    of_product.or_else(|| DEFAULT_PORTS.iter().find(|(_, names)| runs(names)).map(|(port, _)| *port))
}

fn in_command(facts: &ServiceFacts<'_>) -> Vec<u16> {
    let words = Vec::from_iter(facts.command.arguments.iter().flat_map(|argument| argument.split('=')));
    // What precedes `--` waits for another service.
    let own = words.rsplit(|word| *word == "--").next().unwrap_or_default();
    own.windows(2).filter(|pair| is_in(PORT_OPTIONS, pair[0])).filter_map(|pair| of_address(pair[1])).collect()
}

fn in_variable(facts: &ServiceFacts<'_>, name: &str) -> Option<u16> {
    joined(&facts.service.spec["environment"][name])
        .split(';')
        .filter(|it| !it.starts_with("https"))
        .find_map(of_address)
}

fn in_healthcheck(facts: &ServiceFacts<'_>) -> Vec<u16> {
    let requested = HostReference::all_in(&joined(&facts.service.spec["healthcheck"]["test"]));
    requested.iter().filter(|it| is_in("localhost 127.0.0.1 0.0.0.0", &it.host)).filter_map(|it| it.port).collect()
}

/// Where Traefik sends requests.
fn in_labels(facts: &ServiceFacts<'_>) -> Vec<u16> {
    let labels = facts.service.spec["labels"].as_object().into_iter().flatten();
    labels.filter(|(name, _)| is_in("traefik.*.port", name)).filter_map(|(_, value)| parse(&joined(value))).collect()
}

/// The ports that the debuggers of Java, Node, Python and Go are told to listen on.
fn of_debuggers(facts: &ServiceFacts<'_>) -> Vec<u16> {
    let settings = format!("{} {}", facts.command.text, facts.service.spec["environment"]);
    let port = |(debugger, option): (&str, &str)| {
        let (_, options) = settings.split_once(debugger)?;
        let (_, value) = options.split_once(option)?;
        of_address(value.split([' ', '=', ',', '"']).find(|word| !word.is_empty())?)
    };
    let options = [("jdwp", "address"), ("--", "inspect="), ("debugpy", "--listen"), ("dlv", "--listen")];
    options.into_iter().filter_map(port).collect()
}

fn of_address(address: &str) -> Option<u16> {
    parse(address.trim_end_matches('/').rsplit(':').next()?)
}

pub(super) fn parse(text: &str) -> Option<u16> {
    text.parse().ok().filter(|port| *port > 0)
}
