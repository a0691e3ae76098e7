//! Which calls between services a search has tried, for its summary and its page.

use std::collections::{BTreeMap, BTreeSet};

use base::draw::{Markup, html, markup};
use runner::calls::TlsContent;
use serde::Serialize;

use crate::coverage::Coverage;
use crate::coverage::calls::{CLIENTS, CallImpact, CallOrigin, LinkCall, MAX_CALLS};
use crate::kinds::KILL;
use crate::reporting::summary::listed;
use crate::space::BasePlan;
use crate::space::role_names::RoleNames;
use crate::strategies::calls::kinds_for;

pub(crate) const STYLE: &str = ".tried-calls td, .tried-calls code { white-space: normal } \
.tried-calls code { overflow-wrap: anywhere } .tried-calls td:first-child { width: 60% }\n";

#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct CallSummary {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    calls: Vec<TestedCall>,
    /// The nodes that write, and may not be killed.
    #[serde(skip)]
    spared_callers: BTreeSet<String>,
    /// The links whose calls TLS hides, as people read them.
    #[serde(skip)]
    hidden_links: BTreeMap<TlsContent, BTreeSet<String>>,
    #[serde(skip)]
    is_cut_short: bool,
    #[serde(skip)]
    omits_zeros: bool,
}

#[derive(Clone, Debug, Serialize)]
struct TestedCall {
    #[serde(flatten)]
    call: LinkCall,
    /// For people.
    #[serde(skip)]
    link: String,
    impact: CallImpact,
    origin: CallOrigin,
    /// The hits of each kind that the failure model has for it.
    faults: BTreeMap<&'static str, u32>,
}

impl CallSummary {
    pub(crate) fn new(plan: &BasePlan, coverage: &Coverage) -> CallSummary {
        let mut summary = CallSummary {
            is_cut_short: coverage.calls.is_full(),
            omits_zeros: plan.api.is_tested,
            ..CallSummary::default()
        };
        let names = RoleNames::from_nodes(&plan.nodes);
        for profile in coverage.calls.targets(plan, &coverage.services) {
            let call = profile.call.clone();
            let is_spared =
                plan.api.application_kills.reason.is_none() && !plan.nodes_to_kill(None).contains(&call.from);
            if profile.impact == CallImpact::Write && call.from != CLIENTS && plan.allows(&KILL) && is_spared {
                summary.spared_callers.insert(names.node(&call.from));
            }
            let kinds = kinds_for(profile, plan).into_iter();
            let faults =
                BTreeMap::from_iter(kinds.map(|(kind, _)| (kind.name(), coverage.calls.tries(&call, kind).hits)));
            if !faults.is_empty() {
                let link = names.part(Some(&call.from), &call.to);
                if let Some(tls) = profile.tls {
                    summary.hidden_links.entry(tls).or_default().insert(link.clone());
                }
                summary.calls.push(TestedCall { call, link, impact: profile.impact, origin: profile.origin, faults });
            }
        }
        summary.calls.sort_by_key(|call| (call.origin, call.impact));
        summary
    }

    pub(crate) fn lines(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for (title, calls) in self.by_origin() {
            let tried = calls.iter().filter(|call| call.faults.values().any(|hits| *hits > 0)).count();
            let complete = calls.iter().filter(|call| call.faults.values().all(|hits| *hits > 0)).count();
            let share = format!("{title} tried: {tried} of {}", calls.len());
            if complete > 0 || !self.omits_zeros {
                lines.push(format!("{share}, and {complete} in every way"));
            } else if tried > 0 {
                lines.push(share);
            }
        }
        if self.is_cut_short && !self.calls.is_empty() {
            lines.push(format!("only the first {MAX_CALLS} different calls are counted and tried"));
        }
        let spared = "not killed after their writes, because `system.services` or `explore.nodes` spares them";
        lines.extend(listed(spared, self.spared_callers.iter().cloned()));
        for (tls, links) in &self.hidden_links {
            lines.extend(listed(&format!("{}; on the links", tls.hint()), links.iter().cloned()));
        }
        lines
    }

    pub(crate) fn to_html(&self) -> Markup {
        let table = |(title, calls): (&str, &[TestedCall])| {
            html::table("tried-calls", &[title, "link", "faults"], calls.iter().map(TestedCall::row).collect())
        };
        self.by_origin().map(table).collect()
    }

    fn by_origin(&self) -> impl Iterator<Item = (&'static str, &[TestedCall])> {
        self.calls.chunk_by(|a, b| a.origin == b.origin).map(|calls| match calls[0].origin {
            CallOrigin::Request => ("calls of requests", calls),
            CallOrigin::Background => ("background calls", calls),
        })
    }
}

impl TestedCall {
    fn row(&self) -> Markup {
        let faults = Vec::from_iter(self.faults.iter().map(|(kind, hits)| format!("{kind}\u{a0}{hits}"))).join(", ");
        markup!("<tr><td><code>{}</code></td><td>{}</td><td>{}</td></tr>", self.call.name, self.link, faults)
    }
}
