//! `assize proxy`: runs a load-balancing reverse proxy in front of several HTTP servers.

use std::net::{SocketAddr, TcpStream, ToSocketAddrs};
use std::time::Instant;

use crate::proxy_server::Proxy;
use base::io_error::explain;
use base::units::{parse_duration, show_count};
use clap::Args;
use runner::tls::CONNECT_TIMEOUT;
use terminal::exit::{CliResult, Exit, stop_on_signals, usage};

use crate::arguments::rule;

/// Options of `proxy`.
#[derive(Args, Debug)]
pub struct ProxyOptions {
    /// The address to listen on
    pub listen: String,
    /// The addresses of the servers
    #[arg(required = true, value_name = "SERVER")]
    pub servers: Vec<String>,
    /// How each request gets a server (`assize balance` shows what the rules do)
    #[arg(long, value_name = "RULE", default_value = "two-choices", value_parser = rule)]
    pub balance: ::balance::Rule,
    /// How long a server may take for an answer
    #[arg(long, value_name = "TIME", default_value = "60s")]
    pub timeout: String,
    /// Stop after this time
    #[arg(long = "for", value_name = "TIME")]
    pub length: Option<String>,
}

/// Serves until the user stops it, then prints how many requests each server got.
pub fn command(options: &ProxyOptions) -> CliResult {
    let listen = addresses(&options.listen).map_err(usage)?[0];
    let servers = options.servers.iter().map(|server| server_addresses(server));
    let servers = servers.collect::<Result<Vec<_>, _>>().map_err(usage)?.concat();
    let Some(timeout) = parse_duration(&options.timeout).ok().filter(|timeout| !timeout.is_zero()) else {
        return Err(usage(format!("`--timeout {}` is not a time above 0; write it like `5s`", options.timeout)));
    };
    let length = options.length.as_deref().map(parse_duration).transpose().map_err(usage)?;
    let stop = stop_on_signals()?;
    let proxy = Proxy::new(listen, &servers, options.balance)
        .map_err(|error| Exit::Unavailable.error(format!("`{listen}`: {}", explain(&error))))?;
    let proxy = proxy.with_timeout(timeout).on_health_change(|server, error| match error {
        Some(error) => println!("{server} is down: {}", explain(error)),
        None => println!("{server} is up again"),
    });
    println!("http://{listen}/ is shared by {} servers ({}); Ctrl-C ends it", servers.len(), options.balance.name());
    let start = Instant::now();
    let outcome = proxy.run(&|| stop.is_set() || length.is_some_and(|length| start.elapsed() >= length));
    println!("\n{:<24}{:>12}{:>12}", "server", "answered", "failed");
    for served in proxy.server_stats() {
        println!(
            "{:<24}{:>12}{:>12}",
            served.address.to_string(),
            show_count(served.answered),
            show_count(served.failed)
        );
    }
    outcome.map_err(|error| Exit::Unavailable.error(explain(&error)))?;
    Ok(Exit::Success)
}

/// Each address of a name is a server. If it has both IPv4 and IPv6, those are the same servers, and
/// the family of the first address that answers is used.
fn server_addresses(text: &str) -> Result<Vec<SocketAddr>, String> {
    let all = addresses(text)?;
    if all.iter().all(|address| address.is_ipv6() == all[0].is_ipv6()) {
        return Ok(all);
    }
    match all.iter().find(|address| TcpStream::connect_timeout(address, CONNECT_TIMEOUT).is_ok()) {
        Some(first) => Ok(all.iter().copied().filter(|address| address.is_ipv6() == first.is_ipv6()).collect()),
        None => Ok(all),
    }
}

/// Resolves `127.0.0.1:8080`, or the same as a URL without a path, to at least one address.
fn addresses(text: &str) -> Result<Vec<SocketAddr>, String> {
    let bare = text.trim_start_matches("http://").trim_end_matches('/');
    if text.starts_with("https://") || bare.contains('/') {
        return Err(format!("`{text}` is not the address of an HTTP server; write it like `127.0.0.1:8080`"));
    }
    let found = bare.to_socket_addrs().ok().map(Vec::from_iter).filter(|found| !found.is_empty());
    found.ok_or_else(|| format!("there is no address for `{text}`; write it like `127.0.0.1:8080`"))
}
