//! The command line of `assize load`.

use std::path::PathBuf;
use std::time::Duration;

use base::units::{parse_count, parse_duration, parse_rate};
use clap::Args;
use workload::UserStage;

use super::protocol::ProtocolOptions;
use crate::arguments::rule;

/// Options of `load`.
#[derive(Args, Debug, Clone)]
pub struct LoadOptions {
    /// Requests per second, like `5k/s`: an open loop
    #[arg(short = 'R', long, value_name = "RATE")]
    pub rate: Option<String>,
    /// Most requests in flight at once, each on a connection of its own [default: 64, or 256 with
    /// `--rate`]
    #[arg(short = 'c', long, value_name = "N")]
    pub processes: Option<String>,
    /// How long each process waits after a response. With `-c 50000 --think 30s`, many connections
    /// are open and mostly idle
    #[arg(long, value_name = "TIME", conflicts_with = "rate")]
    pub think: Option<String>,
    /// How a request gets one of the servers that have its page (`assize balance` shows what the rules do)
    #[arg(long, value_name = "RULE", default_value = "two-choices", value_parser = rule)]
    pub balance: ::balance::Rule,
    /// Threads that share the requests. One sends about 100 000 a second
    #[arg(short = 't', long, value_name = "N", default_value_t = 1)]
    pub threads: usize,
    /// Hosts that share the load, like `a,b=eu`: ssh destinations or `local`, each with an optional
    /// region. Rate and processes are those of all together, threads those of each
    #[arg(long, value_name = "HOSTS", value_delimiter = ',', value_parser = load::agents::AgentSpec::parse)]
    pub agents: Vec<load::agents::AgentSpec>,
    /// Processes or a rate that rise and fall, like `30s:50,2m:50,10s:0` or `30s:100/s,10s:0/s`: each
    /// stage is a time, and the value at its end
    #[arg(long, value_name = "STAGES", value_delimiter = ',', value_parser = stage, conflicts_with = "rate")]
    pub stages: Vec<LoadStage>,
    /// End after so many requests
    #[arg(short = 'n', long, value_name = "N", value_parser = parse_count)]
    pub requests: Option<usize>,
    /// How long [default: 10s, or as long as `--stages` and `--requests` take]
    #[arg(short = 'z', long = "for", value_name = "TIME")]
    pub length: Option<String>,
    /// Load for so long before measuring [default: 1s, or none with `--stages` and `--requests`]
    #[arg(long, value_name = "TIME")]
    pub warmup: Option<String>,
    /// The method [default: GET, or POST with `--data`]
    #[arg(short = 'm', long, value_name = "METHOD")]
    pub method: Option<String>,
    /// A header, like `Accept: text/html`; can be repeated. `User-Agent:` removes that default
    #[arg(short = 'H', long, value_name = "HEADER")]
    pub header: Vec<String>,
    /// The body; `@FILE` takes it from a file. Its `Content-Type` is JSON or XML if it looks like
    /// that, else a form's
    #[arg(short = 'd', long, value_name = "TEXT")]
    pub data: Option<String>,
    /// Ask for gzip or brotli. Bodies are counted as they arrive, and not decoded
    #[arg(long)]
    pub compressed: bool,
    /// Send requests as a Poisson process, as independent users do, not evenly spaced
    #[arg(long)]
    pub poisson: bool,
    /// How long a request may wait for a connection, and again for its answer
    #[arg(long, value_name = "TIME", default_value = "5s")]
    pub timeout: String,
    /// Replace a connection of this age before its next request, so that new replicas get load
    #[arg(long, value_name = "TIME", value_parser = parse_duration, conflicts_with = "streams")]
    pub connection_lifetime: Option<Duration>,
    /// Give each request a new `traceparent`, and list the trace ids of slow and of failed requests
    #[arg(long)]
    pub traceparent: bool,
    /// What must be reached, like `p99 < 20ms`, `mean < 5ms`, `rate > 4k/s`, `errors < 1%` or
    /// `errors <= 5`; can be repeated. Missed: exit code 1 [default: at most 1 % errors]
    #[arg(long, value_name = "OBJECTIVE")]
    pub objective: Vec<String>,
    /// Redirects, and statuses of 400 and above, that are successes, like `302,404`
    #[arg(long, value_name = "STATUSES", value_delimiter = ',', value_parser = clap::value_parser!(u16).range(100..600))]
    pub expect_status: Vec<u16>,
    /// Trust the certificates of this PEM file instead of this machine's
    #[arg(long, value_name = "FILE")]
    pub ca: Option<PathBuf>,
    /// Accept any certificate
    #[arg(long)]
    pub insecure: bool,
    /// The client's certificate (PEM)
    #[arg(long, value_name = "FILE")]
    pub cert: Option<PathBuf>,
    /// Its private key (PEM) [default: in the certificate's file]
    #[arg(long, value_name = "FILE", requires = "cert")]
    pub key: Option<PathBuf>,
    /// The name that is sent in the TLS handshake, and that the certificate must have [default: the
    /// URL's host]
    #[arg(long, value_name = "NAME")]
    pub sni: Option<String>,
    /// Connect to this Unix socket instead of the URL's host
    #[arg(long, value_name = "PATH")]
    pub unix_socket: Option<PathBuf>,
    #[command(flatten)]
    pub protocol: ProtocolOptions,
    /// Also write the results as an HTML page
    #[arg(long, value_name = "FILE")]
    pub report: Option<PathBuf>,
    /// Serve the figures to Prometheus, at `/metrics` on this port of 127.0.0.1
    #[arg(long, value_name = "[IP:]PORT", value_parser = crate::metrics::address)]
    pub metrics: Option<std::net::SocketAddr>,
    /// Push the figures to the OpenTelemetry collector at `OTEL_EXPORTER_OTLP_ENDPOINT`
    #[arg(long)]
    pub otlp: bool,
    /// The folder in which `assize serve` finds this load [default: `runs`, if it exists]
    #[arg(long, value_name = "FOLDER")]
    pub runs: Option<PathBuf>,
    /// Print the results as one JSON object
    #[arg(long)]
    pub json: bool,
    /// Print only the results
    #[arg(short, long)]
    pub quiet: bool,
}

/// One part of `--stages`.
#[derive(Clone, Copy, Debug)]
pub enum LoadStage {
    Users(UserStage),
    /// The rate at its end, and its length.
    Rate(f64, Duration),
}

fn stage(text: &str) -> Result<LoadStage, String> {
    let help = "write a time and a number of users or a rate, like `30s:50` or `30s:100/s`";
    let (over, value) = text.split_once(':').ok_or(help)?;
    let over = parse_duration(over)?;
    if value.contains('/') {
        return Ok(LoadStage::Rate(parse_rate(value)?, over));
    }
    Ok(LoadStage::Users(UserStage::new(parse_count(value)?, over)))
}
