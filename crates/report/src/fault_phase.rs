//! The load around a fault.

use serde::{Deserialize, Serialize};

use crate::Micros;

/// The operations that were due before, during or after a fault.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct FaultPhase {
    /// The fault's id.
    pub fault: u32,
    /// `before`, `during` or `after`.
    pub phase: String,
    /// Its length.
    pub seconds: f64,
    /// The operations that ended `ok` in it, per second.
    pub rate: f64,
    /// The share without an answer.
    pub error_share: f64,
    /// The median latency.
    pub p50_us: Option<Micros>,
    /// The 99th percentile.
    pub p99_us: Option<Micros>,
}

impl FaultPhase {
    /// The figures of a window.
    pub fn new(fault: u32, phase: &str, window: &measure::Window) -> FaultPhase {
        FaultPhase {
            fault,
            phase: phase.into(),
            seconds: window.length.as_secs_f64(),
            rate: window.goodput(),
            error_share: window.asked.saturating_sub(window.answered) as f64 / window.asked.max(1) as f64,
            p50_us: window.p50.map(Micros::from),
            p99_us: window.p99.map(Micros::from),
        }
    }
}
