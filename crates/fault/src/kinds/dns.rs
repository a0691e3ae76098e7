//! The `dns` fault: the name server of a container fails, denies every name, or is silent.

use std::any::Any;
use std::fmt;
use std::sync::Arc;

use base::NodeId;
use plan::reference::field;

use crate::action::FaultAction;
use crate::fault::{FaultContext, FaultEffect, FaultSpec};
use crate::registry::{FaultImpact, FaultKind};

/// The targets cannot look up names.
pub static DNS: FaultKind = FaultKind {
    name: "dns",
    about: "the lookups of names that a service of a Compose project makes fail, find nothing, or hang",
    effect: "open connections, cached addresses and `/etc/hosts` keep working, and other services still find the target",
    reveals: "timeouts that do not cover the lookup, failures that stay in a cache, exits after one failed lookup",
    evidence: "how many queries it has hit",
    phrase: Some("name lookups were disturbed{options} for {nodes}"),
    impact: FaultImpact::Other,
    needs: &[],
    options: &[field(
        "answer",
        "`fail`, `not-found` or `hang`",
        "`fail`; drawn in a random schedule",
        "whether a query gets `SERVFAIL`, `NXDOMAIN` or no response",
    )],
    read: |table| Some(Arc::new(table.choice_or_declared(DNS.options, "answer", &choices()))),
    draw: |table, rng| {
        let drawn = *rng.pick(DnsAnswer::ALL);
        Some(Arc::new(table.choice("answer", &choices()).unwrap_or(drawn)))
    },
};

// From RFC 1035 §4.1.1.
const HEADER_BYTES: usize = 12;
const FLAG_RESPONSE: u8 = 0x80;
const FLAG_RECURSION_AVAILABLE: u8 = 0x80;
const CODE_SERVER_FAILURE: u8 = 2;
const CODE_NO_SUCH_NAME: u8 = 3;

/// What every query of a target gets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DnsAnswer {
    /// `SERVFAIL`, a temporary error.
    Fail,
    /// `NXDOMAIN`, which a resolver may cache.
    NotFound,
    /// No response.
    Hang,
}

impl DnsAnswer {
    /// Every answer.
    pub const ALL: &[DnsAnswer] = &[DnsAnswer::Fail, DnsAnswer::NotFound, DnsAnswer::Hang];

    /// `None` for a fault of another kind.
    pub fn from_fault(fault: &FaultSpec) -> Option<DnsAnswer> {
        fault.effect.mechanism()?.downcast_ref().copied()
    }

    /// Its name in plans.
    pub fn name(self) -> &'static str {
        match self {
            DnsAnswer::Fail => "fail",
            DnsAnswer::NotFound => "not-found",
            DnsAnswer::Hang => "hang",
        }
    }

    /// The response to a query, if there is one. An error has no records, so only its flags differ.
    pub fn response(self, query: &[u8]) -> Option<Vec<u8>> {
        let code = match self {
            DnsAnswer::Fail => CODE_SERVER_FAILURE,
            DnsAnswer::NotFound => CODE_NO_SUCH_NAME,
            DnsAnswer::Hang => return None,
        };
        if query.len() < HEADER_BYTES || query[2] & FLAG_RESPONSE != 0 {
            return None;
        }
        let mut response = query.to_vec();
        response[2] |= FLAG_RESPONSE;
        response[3] = FLAG_RECURSION_AVAILABLE | code;
        Some(response)
    }

    /// Describes that it has hit this many queries of a node.
    pub fn evidence(self, node: NodeId, queries: u64) -> String {
        let result = match self {
            DnsAnswer::Fail => "SERVFAIL",
            DnsAnswer::NotFound => "NXDOMAIN",
            DnsAnswer::Hang => "no response",
        };
        match queries {
            0 => format!("no DNS query of {node} met it; open connections need none"),
            1 => format!("1 DNS query of {node} got {result}"),
            _ => format!("{queries} DNS queries of {node} got {result}"),
        }
    }
}

impl FaultEffect for DnsAnswer {
    fn actions(&self, context: &mut FaultContext<'_>) -> Vec<FaultAction> {
        context.mechanism_actions()
    }

    fn mechanism(&self) -> Option<&dyn Any> {
        Some(self)
    }

    fn options(&self) -> String {
        self.name().into()
    }
}

impl fmt::Display for DnsAnswer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "dns {}", self.options())
    }
}

fn choices() -> Vec<(&'static str, DnsAnswer)> {
    DnsAnswer::ALL.iter().map(|answer| (answer.name(), *answer)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_query_gets_a_response() {
        let query = b"id\x01\x20\0\x01\0\0\0\0\0\0\x02db\0\0\x01\0\x01";
        let response = DnsAnswer::NotFound.response(query).unwrap();
        assert_eq!(response, [b"id\x81\x83", &query[4..]].concat());
        assert_eq!(DnsAnswer::NotFound.response(&response), None);
        assert_eq!(DnsAnswer::NotFound.response(&query[..3]), None);
    }
}
