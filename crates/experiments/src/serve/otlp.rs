//! Pushes the live metrics to an OpenTelemetry collector, as OTLP/HTTP with JSON.
//!
//! A run may enter a network namespace that has no route to the collector. So a child process, which is
//! started before that, sends the requests. It gets each body as one line of its input. The run only puts
//! snapshots into a bounded queue, from which a thread feeds the child, so no collector can delay the load.

use std::io::{self, Write as _};
use std::os::unix::process::CommandExt as _;
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::mpsc::{self, Receiver, SyncSender};
use std::time::{Duration, Instant, SystemTime};

use runner::Event;

use self::encoder::OtlpEncoder;
use crate::serve::live_metrics::{LiveMetrics, MetricsSnapshot};

mod collector;
mod encoder;
mod settings;

pub use collector::forward;
pub use settings::OtlpSettings;

/// Further snapshots are dropped. Counters are cumulative, so the next one makes up for them.
const MAX_QUEUED: usize = 64;
/// How long the end of a command waits for the collector.
const MAX_FLUSH: Duration = Duration::from_secs(2);

/// A snapshot, and when it was taken.
type TimedSnapshot = (SystemTime, MetricsSnapshot);

/// Pushes the metrics at intervals and whenever a phase or a fault changes, and once more when it is dropped.
pub struct OtlpPusher {
    metrics: LiveMetrics,
    interval: Duration,
    last_push: Instant,
    queue: Option<SyncSender<TimedSnapshot>>,
    /// Moves to its thread in [`start`](OtlpPusher::start).
    feeder: Option<ChildFeeder>,
    child: Child,
}

struct ChildFeeder {
    queue: Receiver<TimedSnapshot>,
    encoder: OtlpEncoder,
    input: ChildStdin,
}

impl OtlpPusher {
    /// Starts the child, whose `command` must call [`forward`]. Do that before the run enters any namespace.
    ///
    /// # Errors
    /// If the child cannot be started.
    pub fn spawn(mut command: Command, settings: &OtlpSettings, metrics: LiveMetrics) -> io::Result<OtlpPusher> {
        // In a group of its own, it survives Ctrl-C and sends the last figures.
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::null()).process_group(0).spawn()?;
        let (sender, queue) = mpsc::sync_channel(MAX_QUEUED);
        let encoder = OtlpEncoder::new(&settings.resource, SystemTime::now());
        let feeder = child.stdin.take().map(|input| ChildFeeder { queue, encoder, input });
        let interval = settings.interval;
        Ok(OtlpPusher { metrics, interval, last_push: Instant::now(), queue: Some(sender), feeder, child })
    }

    /// Starts the thread that passes the snapshots on, unless it runs already.
    ///
    /// # Errors
    /// If it cannot be started.
    pub fn start(&mut self) -> io::Result<()> {
        let Some(feeder) = self.feeder.take() else { return Ok(()) };
        base::thread::Builder::named("otlp").spawn(move || feeder.run()).map(drop)
    }

    /// Call it after the metrics have taken in the event.
    pub fn observe(&mut self, event: &Event) {
        let is_change = matches!(event, Event::Phase { .. } | Event::FaultBegan { .. } | Event::FaultEnded { .. });
        // Ticks come four times a second, and one that is a little early is still the nearest.
        if is_change || self.last_push.elapsed() >= self.interval.mul_f64(0.9) {
            self.push();
        }
    }

    fn push(&mut self) {
        self.last_push = Instant::now();
        if let Some(queue) = &self.queue {
            let _ = queue.try_send((SystemTime::now(), self.metrics.snapshot()));
        }
    }
}

impl Drop for OtlpPusher {
    fn drop(&mut self) {
        self.push();
        // The child ends with its input.
        self.queue = None;
        self.feeder = None;
        if !sut::ends_within(&mut self.child, MAX_FLUSH) {
            let _ = self.child.kill().and_then(|()| self.child.wait());
        }
    }
}

impl ChildFeeder {
    fn run(mut self) -> io::Result<()> {
        for (time, snapshot) in self.queue {
            self.input.write_all(format!("{}\n", self.encoder.encode(time, &snapshot)).as_bytes())?;
        }
        Ok(())
    }
}
