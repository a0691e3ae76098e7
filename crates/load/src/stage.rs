//! Describes one stage of a run (its operations and its limit), and lets another thread stop it.

use std::sync::Arc;
use std::sync::atomic::{AtomicU8, AtomicU64, Ordering};
use std::time::Duration;

use history::{Invocation, Phase, Request};
use proto::Target;
use workload::{Generator, LoadShape, Profile};

use crate::filter::OperationFilter;
use crate::meter::LoadMeter;

/// One part of a run: which operations are sent, and for how long.
pub struct Stage<'a> {
    /// The part of the run, as the history records it.
    pub phase: Phase,
    /// The operations to send.
    pub work: Work<'a>,
    /// How long to wait for responses after the last operation was sent. Operations still in flight
    /// then end as `info`.
    pub drain: Duration,
}

/// The operations of a stage.
pub enum Work<'a> {
    /// A workload at a load profile.
    Load {
        /// The load profile.
        profile: &'a Profile,
        /// The workload's generator. Indices continue across all stages of an engine, so that
        /// values stay unique.
        generator: &'a mut dyn Generator,
        /// When to stop.
        limit: Limit,
    },
    /// A workload with a load shape.
    ShapedLoad {
        /// The load profile.
        profile: &'a Profile,
        /// The workload's generator.
        generator: &'a mut dyn Generator,
        /// When to stop at the latest.
        limit: Limit,
        /// Its stages, counts and graceful stop.
        shape: &'a LoadShape,
    },
    /// A list of requests, each sent once as soon as a process is free.
    List {
        /// The requests and their targets.
        requests: &'a [(Request, Target)],
        /// The time limit. Requests that were not sent by then have no result in the report.
        within: Duration,
    },
    /// Like `List`, for operations on any object.
    Invocations {
        /// The requests and their targets.
        invocations: &'a [(Invocation, Target)],
        /// The time limit.
        within: Duration,
    },
}

impl<'a> Work<'a> {
    /// A load, with a shape or without.
    pub fn load(
        profile: &'a Profile,
        generator: &'a mut dyn Generator,
        limit: Limit,
        shape: Option<&'a LoadShape>,
    ) -> Self {
        match shape {
            Some(shape) => Work::ShapedLoad { profile, generator, limit, shape },
            None => Work::Load { profile, generator, limit },
        }
    }

    /// Its profile; `None` for a list.
    pub fn profile(&self) -> Option<&'a Profile> {
        match self {
            Work::Load { profile, .. } | Work::ShapedLoad { profile, .. } => Some(profile),
            Work::List { .. } | Work::Invocations { .. } => None,
        }
    }

    pub(crate) fn shape(&self) -> Option<&'a LoadShape> {
        if let Work::ShapedLoad { shape, .. } = self { Some(shape) } else { None }
    }
}

/// When a stage stops sending.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Limit {
    /// After this time.
    Time(Duration),
    /// After this many operations.
    Operations(u64),
}

/// Lets another thread watch and stop a stage. A stop takes effect within 50 ms.
#[derive(Debug, Default)]
pub struct Control {
    state: AtomicU8,
    overtime_ns: AtomicU64,
    meter: Option<LoadMeter>,
    pub(crate) filter: Option<Arc<dyn OperationFilter>>,
}

/// The longest that the engine sleeps, and so the longest that it takes to notice a [`Control`].
pub(crate) const MAX_SLEEP: Duration = Duration::from_millis(50);

const STOP: u8 = 1;
const ABORT: u8 = 2;

impl Control {
    /// A control that has not been stopped.
    pub const fn new() -> Self {
        Control::with_meter(None)
    }

    /// A control whose stages add their operations to this meter.
    pub const fn with_meter(meter: Option<LoadMeter>) -> Self {
        Control { state: AtomicU8::new(0), overtime_ns: AtomicU64::new(0), meter, filter: None }
    }

    /// The same control with a filter for the load phase.
    #[must_use]
    pub fn with_filter(self, filter: Option<Arc<dyn OperationFilter>>) -> Self {
        Control { filter, ..self }
    }

    /// Its meter.
    pub fn meter(&self) -> Option<&LoadMeter> {
        self.meter.as_ref()
    }

    /// Lets the load phase go on for so long beyond its limit. A later call replaces that time.
    pub fn set_overtime(&self, overtime: Duration) {
        self.overtime_ns.store(overtime.as_nanos() as u64, Ordering::Relaxed);
    }

    pub(crate) fn overtime(&self) -> Duration {
        Duration::from_nanos(self.overtime_ns.load(Ordering::Relaxed))
    }

    /// Stops sending, but waits for outstanding responses.
    pub fn stop(&self) {
        self.state.fetch_max(STOP, Ordering::Relaxed);
    }

    /// Takes back a [`stop`](Control::stop), so that later stages run. An abort stays.
    pub fn resume(&self) {
        let _ = self.state.compare_exchange(STOP, 0, Ordering::Relaxed, Ordering::Relaxed);
    }

    /// Stops immediately. Queued operations are never sent, and those in flight end as `info`.
    pub fn abort(&self) {
        self.state.fetch_max(ABORT, Ordering::Relaxed);
    }

    /// Whether [`stop`](Control::stop) or [`abort`](Control::abort) was called.
    pub fn is_stopped(&self) -> bool {
        self.state.load(Ordering::Relaxed) >= STOP
    }

    /// Whether [`abort`](Control::abort) was called.
    pub fn is_aborted(&self) -> bool {
        self.state.load(Ordering::Relaxed) >= ABORT
    }
}
