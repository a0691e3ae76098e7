//! The faults that read the data of TCP packets, as one type for the switch and the helper.

use base::{Rng, Time};
use fault::{CallFilter, Flow, HttpFilter};
use serde::{Deserialize, Serialize};

use super::call_faults::CallInterceptor;
use super::http::HttpInterceptor;
use super::segment::ForgedPacket;

/// The options and the counts of a fault that reads the data of its flow.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum PayloadFilter {
    /// An `http-error`.
    Http(HttpFilter),
    /// A fault that aims at calls.
    Calls(CallFilter),
}

impl PayloadFilter {
    /// `None` if the flow has another fault.
    pub fn from_flow(flow: &Flow) -> Option<Self> {
        HttpFilter::from_flow(flow).map(Self::Http).or(CallFilter::from_flow(flow).map(Self::Calls))
    }

    /// The count for [`Flow::evidence`].
    ///
    /// # Errors
    /// Why the fault could not apply to the traffic.
    pub fn outcome(&self) -> Result<u64, String> {
        match self {
            Self::Http(filter) => filter.outcome(),
            Self::Calls(filter) => Ok(filter.hits()),
        }
    }

    /// The filter of a fault that aims at calls.
    pub fn into_calls(self) -> Option<CallFilter> {
        match self {
            Self::Http(_) => None,
            Self::Calls(filter) => Some(filter),
        }
    }
}

/// Applies a [`PayloadFilter`] to the packets of a flow.
pub enum PayloadInterceptor {
    /// Replaces HTTP responses.
    Http(HttpInterceptor),
    /// Applies a fault to the calls that match.
    Calls(CallInterceptor),
}

impl PayloadInterceptor {
    /// An interceptor that has seen no connection yet.
    pub fn new(filter: PayloadFilter) -> Self {
        match filter {
            PayloadFilter::Http(filter) => Self::Http(HttpInterceptor::new(filter)),
            PayloadFilter::Calls(filter) => Self::Calls(CallInterceptor::new(filter)),
        }
    }

    /// The packets that replace this one; `None` if it passes.
    pub fn intercept(&mut self, now: Time, sender: usize, packet: &[u8], rng: &mut Rng) -> Option<Vec<ForgedPacket>> {
        match self {
            Self::Http(http) => http.intercept(sender, packet, rng),
            Self::Calls(calls) => calls.intercept(now, sender, packet, rng),
        }
    }

    /// When the next delayed packet is due.
    pub fn next_due(&self) -> Option<Time> {
        match self {
            Self::Http(_) => None,
            Self::Calls(calls) => calls.next_due(),
        }
    }

    /// Takes the delayed packets that are due. All are for the flow's node.
    pub fn take_due(&mut self, now: Time) -> Vec<Vec<u8>> {
        match self {
            Self::Http(_) => Vec::new(),
            Self::Calls(calls) => calls.take_due(now),
        }
    }

    /// Returns the filter, with its count of hits.
    pub fn into_filter(self) -> PayloadFilter {
        match self {
            Self::Http(http) => PayloadFilter::Http(http.filter),
            Self::Calls(calls) => PayloadFilter::Calls(calls.filter),
        }
    }
}
