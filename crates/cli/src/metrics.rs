//! `--metrics` and `--otlp`, with which `assize run` and `assize load` publish their figures while they run.

use std::net::{Ipv4Addr, SocketAddr};
use std::process::Command;
use std::sync::Mutex;

use base::thread::lock;
use experiments::serve::otlp::{self, OtlpPusher, OtlpSettings};
use experiments::serve::{LiveMetrics, MetricsServer};
use runner::Event;
use rustix::process::{Signal, set_parent_process_death_signal};
use terminal::exit::{CliResult, Exit, usage};

/// Serves or pushes the figures of the runs of this process.
pub struct MetricsPublisher {
    metrics: LiveMetrics,
    /// Taken when it starts.
    server: Mutex<Option<MetricsServer>>,
    pusher: Mutex<Option<OtlpPusher>>,
}

impl MetricsPublisher {
    /// `None` if neither is wanted. Call it before a run enters any namespace.
    pub fn from_options(address: Option<SocketAddr>, pushes: bool) -> CliResult<Option<MetricsPublisher>> {
        if address.is_none() && !pushes {
            return Ok(None);
        }
        let metrics = LiveMetrics::default();
        let server = address.map(bind).transpose()?;
        let pusher = pushes.then(|| spawn_pusher(&metrics)).transpose()?;
        Ok(Some(MetricsPublisher { metrics, server: Mutex::new(server), pusher: Mutex::new(pusher) }))
    }

    /// The meter to which the load must be added.
    pub fn meter(&self) -> load::LoadMeter {
        self.metrics.meter()
    }

    /// Takes in the next event. The threads start with the first phase, because until then a testbed
    /// may enter a user namespace, which only a process with one thread can do.
    pub fn observe(&self, event: &Event) {
        self.metrics.observe(event);
        if matches!(event, Event::Phase { .. })
            && let Err(error) = self.start_threads()
        {
            eprintln!("warning: metrics are not published: {error}");
        }
        if let Some(pusher) = &mut *lock(&self.pusher) {
            pusher.observe(event);
        }
    }

    fn start_threads(&self) -> std::io::Result<()> {
        lock(&self.server).take().map_or(Ok(()), |server| server.start(self.metrics.clone()))?;
        lock(&self.pusher).as_mut().map_or(Ok(()), OtlpPusher::start)
    }
}

/// `assize forward-otlp`, the child process of `--otlp`.
pub fn forward_otlp() -> CliResult {
    // It must not outlive a `kill -9` while it waits for the collector.
    let _ = set_parent_process_death_signal(Some(Signal::KILL));
    let mut has_warned = false;
    otlp::forward(&OtlpSettings::from_environment().map_err(usage)?, std::io::stdin().lock(), &mut |why| {
        if !std::mem::replace(&mut has_warned, true) {
            eprintln!("warning: metrics do not reach the collector: {why}");
        }
    });
    Ok(Exit::Success)
}

/// Parses a port of loopback, or an address with its port.
pub fn address(text: &str) -> Result<SocketAddr, String> {
    if let Ok(port) = text.strip_prefix("localhost:").unwrap_or(text).parse::<u16>() {
        return Ok((Ipv4Addr::LOCALHOST, port).into());
    }
    text.parse().map_err(|_| "write a port like `9464`, or an IP address with it, like `0.0.0.0:9464`".into())
}

/// Binds the address, and says where the metrics are.
fn bind(address: SocketAddr) -> CliResult<MetricsServer> {
    let server = MetricsServer::bind(address).map_err(|error| {
        let why = base::io_error::explain(&error);
        Exit::Unavailable
            .error(format!("metrics cannot be served at {address}: {why}; choose another with `--metrics`"))
    })?;
    eprintln!("metrics at http://{}/metrics", server.address());
    Ok(server)
}

fn spawn_pusher(metrics: &LiveMetrics) -> CliResult<OtlpPusher> {
    let settings = OtlpSettings::from_environment().map_err(usage)?;
    let mut command = Command::new("/proc/self/exe");
    command.arg("forward-otlp");
    let spawned = OtlpPusher::spawn(command, &settings, metrics.clone());
    spawned.map_err(|error| Exit::Unavailable.error(format!("metrics cannot be pushed: {error}")))
}
