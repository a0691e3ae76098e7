//! Computes all metrics of a run from its operations alone, so that `assize report RUN` can compute
//! them again.

use std::collections::BTreeMap;

use history::{ErrorKind, Function, Operation, OperationSource, Outcome, Phase};

use crate::growth::Growth;
use crate::histogram::{Histogram, Latency};
use crate::overload::{self, Stress};
use crate::recovery::{FaultSpan, Gaps, LoopMode, Recovery, recoveries};
use crate::series::{Series, Span, latency, per_second};

/// The metrics of a run. Operations count if they were due in the load phase.
#[derive(Clone, Debug)]
pub struct Measurement {
    /// The outcomes of all operations.
    pub outcomes: Outcomes,
    /// Outcomes and latencies of each function that was invoked.
    pub functions: BTreeMap<Function, FunctionMetrics>,
    /// Why operations did not end `ok`.
    pub errors: BTreeMap<ErrorKind, u64>,
    /// Latencies from when each operation was due; infinite when it got no answer.
    pub latency: Histogram,
    /// The service time (`done - sent`) of answered operations.
    pub service: Histogram,
    /// Operations due per second.
    pub asked_rate: f64,
    /// Operations whose `ok` arrived in the load phase, per second.
    pub achieved_rate: f64,
    /// The metrics over time.
    pub series: Series,
    /// The recovery from each fault.
    pub recoveries: Vec<Recovery>,
    /// The longest stretch without an `ok` while operations were due.
    pub longest_gap: Option<Span>,
    /// The behaviour under overload; `None` if the load does not change.
    pub stress: Option<Stress>,
    /// The trends of latency and rate, and those of nodes if the caller
    /// [adds](crate::growth::node_trends) them.
    pub growths: Vec<Growth>,
}

/// The number of operations with each outcome.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Outcomes {
    /// Operations that took effect.
    pub ok: u64,
    /// Operations that certainly did not take effect.
    pub fail: u64,
    /// Operations that may or may not have taken effect.
    pub info: u64,
    /// Operations with a definite response: `ok`, or a compare-and-set that found another value.
    pub answered: u64,
}

impl Outcomes {
    /// The number of operations that were due.
    pub fn total(&self) -> u64 {
        self.ok + self.fail + self.info
    }

    /// The share that got an answer, or `None` without operations.
    pub fn availability(&self) -> Option<f64> {
        (self.total() > 0).then(|| self.answered as f64 / self.total() as f64)
    }

    /// The share that got no answer, or `None` without operations.
    pub fn error_share(&self) -> Option<f64> {
        (self.total() > 0).then(|| (self.total() - self.answered) as f64 / self.total() as f64)
    }

    /// Adds one operation.
    pub fn count(&mut self, operation: &Operation) {
        match operation.completion.outcome {
            Outcome::Ok => self.ok += 1,
            Outcome::Fail => self.fail += 1,
            Outcome::Info => self.info += 1,
        }
        self.answered += u64::from(latency(operation) != Latency::Infinite);
    }
}

/// The metrics of one function.
#[derive(Clone, Debug, Default)]
pub struct FunctionMetrics {
    /// The outcomes of its operations.
    pub outcomes: Outcomes,
    /// Their latencies.
    pub latency: Histogram,
}

impl Measurement {
    /// Measures the load phase of a history.
    pub fn from_history(
        history: &dyn OperationSource,
        span: Span,
        faults: &[FaultSpan],
        mode: LoopMode,
    ) -> Measurement {
        let all = || history.all().filter(|operation| operation.phase != Phase::Final);
        Measurement::new(all, span, faults, mode)
    }

    /// Measures the load phase `span`. `operations` is called three times, and must yield all
    /// operations except the final reads. Those due outside the span count only by their completion
    /// in it.
    pub fn new<I>(operations: impl Fn() -> I, span: Span, faults: &[FaultSpan], mode: LoopMode) -> Measurement
    where
        I: IntoIterator<Item = Operation>,
    {
        let series = Series::new(operations(), span);
        let gaps = Gaps::new(operations(), span);
        let mut measurement = Measurement {
            outcomes: Outcomes::default(),
            functions: BTreeMap::new(),
            errors: BTreeMap::new(),
            latency: Histogram::new(),
            service: Histogram::new(),
            asked_rate: 0.0,
            achieved_rate: 0.0,
            recoveries: recoveries(&series, &gaps, faults, mode),
            longest_gap: gaps.longest(),
            stress: overload::stress(&series, mode),
            growths: Vec::new(),
            series,
        };
        operations().into_iter().filter(|o| span.contains(o.due)).for_each(|o| measurement.count(&o));
        let completed = measurement.series.between(span.start, span.end).completed;
        measurement.asked_rate = per_second(measurement.outcomes.total(), span.length());
        measurement.achieved_rate = per_second(completed, span.length());
        measurement.growths = crate::growth::service_trends(&measurement, mode);
        measurement
    }

    fn count(&mut self, operation: &Operation) {
        let latency = latency(operation);
        self.outcomes.count(operation);
        self.latency.record_latency(latency);
        let metrics = self.functions.entry(operation.request.function).or_default();
        metrics.outcomes.count(operation);
        metrics.latency.record_latency(latency);
        if latency != Latency::Infinite {
            self.service.record((operation.done - operation.sent).as_nanos() as u64);
        }
        if operation.completion.outcome != Outcome::Ok {
            *self.errors.entry(operation.completion.error).or_default() += 1;
        }
    }
}
