//! Serves the figures and the current faults of a run in Prometheus' text format.
//!
//! A scrape copies the state and then works on the copy, so no scraper can hold up the run.

use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};
use std::sync::{Arc, Mutex};

use base::thread::lock;
use history::ErrorKind;
use hyper::http::request::Parts;
use hyper::{Response, StatusCode};
use load::{LoadMeter, LoadTotals};
use report::MetricsText;
use runner::{Event, Tick};

use crate::serve::http::{self, FILE_POLICY, StreamedBody};

const CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

/// `/metrics` for the runs of this process, one after another.
#[derive(Debug)]
pub struct MetricsServer {
    /// Taken when the server starts.
    listener: Mutex<Option<TcpListener>>,
    source: Arc<MetricsSource>,
}

#[derive(Debug)]
struct MetricsSource {
    address: SocketAddr,
    meter: LoadMeter,
    run: Mutex<WatchedRun>,
}

/// What the events have said so far.
#[derive(Clone, Debug, Default)]
struct WatchedRun {
    labels: Vec<(&'static str, String)>,
    phase: String,
    tick: Tick,
    faults: BTreeMap<u32, String>,
    faults_begun: u64,
    violations: u64,
}

impl MetricsServer {
    /// Binds the address; port 0 takes a free one. Call it before the run enters any network namespace.
    ///
    /// # Errors
    /// If the address cannot be bound.
    pub fn bind(address: SocketAddr) -> io::Result<MetricsServer> {
        let listener = TcpListener::bind(address)?;
        let source =
            MetricsSource { address: listener.local_addr()?, meter: LoadMeter::default(), run: Mutex::default() };
        Ok(MetricsServer { listener: Mutex::new(Some(listener)), source: Arc::new(source) })
    }

    /// The address that it is bound to.
    pub fn address(&self) -> SocketAddr {
        self.source.address
    }

    /// The meter to which the load must be added.
    pub fn meter(&self) -> LoadMeter {
        self.source.meter.clone()
    }

    /// Takes in the next event. The server's thread starts with the first phase, because until then
    /// a testbed may enter a user namespace, which only a process with one thread can do.
    ///
    /// # Errors
    /// If that thread cannot be started.
    pub fn observe(&self, event: &Event) -> io::Result<()> {
        lock(&self.source.run).add(event);
        if matches!(event, Event::Phase { .. })
            && let Some(listener) = lock(&self.listener).take()
        {
            let source = Arc::clone(&self.source);
            let respond: http::Responder = Arc::new(move |request: &Parts| source.respond(request));
            base::thread::Builder::named("metrics").spawn(move || http::serve(listener, respond))?;
        }
        Ok(())
    }
}

impl MetricsSource {
    fn respond(&self, request: &Parts) -> Response<StreamedBody> {
        let is_local = self.address.ip() == Ipv4Addr::LOCALHOST || self.address.ip() == Ipv6Addr::LOCALHOST;
        if is_local && let Some(refusal) = http::refuse_foreign_host(request) {
            return refusal;
        }
        if let Some(refusal) = http::refuse_write(request) {
            return refusal;
        }
        if request.uri.path() != "/metrics" {
            return http::error_response(StatusCode::NOT_FOUND, "the metrics are at `/metrics`");
        }
        let run = lock(&self.run).clone();
        let totals = self.meter.totals();
        let mut text = MetricsText::default();
        run.write(&mut text);
        write_outcomes(&mut text, &totals);
        write_latency(&mut text, &totals);
        http::response(CONTENT_TYPE, FILE_POLICY, StreamedBody::from_text(text.into_string()))
    }
}

impl WatchedRun {
    fn add(&mut self, event: &Event) {
        match event.clone() {
            Event::Started { run, plan, system, testbed, .. } => {
                self.labels = vec![("run", run), ("plan", plan), ("system", system), ("testbed", testbed)];
                self.phase = "start".into();
                self.faults.clear();
            }
            Event::Phase { phase, .. } => {
                self.phase = phase;
                self.tick = Tick::default();
            }
            Event::Tick(tick) => self.tick = tick,
            Event::FaultBegan { id, fault, .. } => {
                self.faults.insert(id, fault);
                self.faults_begun += 1;
            }
            Event::FaultEnded { id, .. } => _ = self.faults.remove(&id),
            Event::Violation { .. } => self.violations += 1,
            _ => {}
        }
    }

    fn write(&self, text: &mut MetricsText) {
        let labels = Vec::from_iter(self.labels.iter().map(|(name, value)| (*name, value.as_str())));
        text.family("run_info", "gauge", "", "The current run.");
        text.sample("run_info", &labels, 1.0);
        text.family("phase_info", "gauge", "", "The current phase.");
        text.sample("phase_info", &[("phase", self.phase.as_str())], 1.0);

        text.family("fault_info", "gauge", "", "One series for each fault in force.");
        for (id, fault) in &self.faults {
            text.sample("fault_info", &[("id", id.to_string().as_str()), ("fault", fault.as_str())], 1.0);
        }
        text.gauge("faults_active", "", "Faults in force.", self.faults.len() as f64);
        write_counter(text, "faults_total", "Faults that have begun.", self.faults_begun);
        write_counter(text, "violations_total", "Violations that the online checker has found.", self.violations);

        text.gauge("operations_in_flight", "", "Operations that wait for an answer.", self.tick.in_flight as f64);
        text.gauge("operations_queued", "", "Operations that are due and not sent yet.", self.tick.queued as f64);
    }
}

fn write_outcomes(text: &mut MetricsText, totals: &LoadTotals) {
    let counts = &totals.counts;
    text.family("operations_total", "counter", "", "Operations that have ended, by outcome.");
    for (outcome, count) in [("ok", counts.ok), ("fail", counts.fail + counts.never_sent), ("info", counts.info)] {
        text.sample("operations_total", &[("outcome", outcome)], count as f64);
    }
    // `rate()` would miss the first errors of a series that did not begin at zero.
    text.family("errors_total", "counter", "", "Operations that have ended with an error, by its kind.");
    for kind in ErrorKind::ALL.iter().filter(|kind| **kind != ErrorKind::None) {
        let count = counts.errors().find(|(other, _)| other == kind).map_or(0, |(_, count)| count);
        text.sample("errors_total", &[("error", kind.to_string().as_str())], count as f64);
    }
}

/// An operation without a good answer is in the bucket `+Inf`, so that an outage raises the
/// percentiles. It is not in the sum, which would stay infinite.
fn write_latency(text: &mut MetricsText, totals: &LoadTotals) {
    let latency = &totals.latency;
    let answered = latency.count() - latency.infinite();
    text.family("latency_seconds", "histogram", "", "Time from when operations were due until their answer.");
    text.buckets("latency_seconds", &[], latency);
    text.sample("latency_seconds_sum", &[], latency.mean().unwrap_or(0.0) * answered as f64 / 1e9);
    write_counter(text, "good_answers_total", "Operations with an answer that was not unexpected.", answered);
}

fn write_counter(text: &mut MetricsText, name: &str, help: &str, count: u64) {
    text.family(name, "counter", "", help);
    text.sample(name, &[], count as f64);
}
