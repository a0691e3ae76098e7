//! Says in a clause what a fault did.

use base::Time;
use base::units::show_duration;
use fault::FaultImpact;

use super::wording::{listed, quoted};
use super::{FailureFacts, LabelledCall};
use crate::run_folder::calls::CLIENTS;
use crate::run_folder::fault_facts::{FaultFacts, TriggerFacts};
use crate::run_folder::record::FaultRecord;

pub(super) fn describe(facts: &FailureFacts<'_>, fault: &FaultRecord) -> String {
    match (facts.fault_facts.get(fault).trigger, facts.call_hit_by(fault)) {
        (Some(trigger), _) => format!("{} right {}", in_general(facts, fault), at_event(facts, fault, &trigger)),
        (None, Some(call)) => at_call(facts, fault, call),
        (None, None) => in_general(facts, fault),
    }
}

/// ``after its unlink `log` ``, if the fault has hit only the node of that event.
fn at_event(facts: &FailureFacts<'_>, fault: &FaultRecord, trigger: &TriggerFacts) -> String {
    let timing = if trigger.is_before { "before" } else { "after" };
    let owner = match &trigger.node {
        Some(node) if fault.nodes == [node.as_str()] => "its".into(),
        Some(node) => format!("{node}'s"),
        None => "a client's".into(),
    };
    facts.names.rename(&format!("{timing} {owner} {}", trigger.event))
}

fn at_call(facts: &FailureFacts<'_>, fault: &FaultRecord, LabelledCall { call, label }: &LabelledCall<'_>) -> String {
    let caller = facts.party(&call.from);
    let server = facts.party(&call.to);
    let label = quoted(label);
    let mut phrase = match (fault.impact(), &call.reply) {
        (FaultImpact::ErrorResponse, reply) => {
            let FaultFacts { http_status, replaces_responses, .. } = facts.fault_facts.get(fault);
            let status = http_status.map_or("error".into(), |status| status.to_string());
            if reply.is_some() && replaces_responses {
                format!("{server} handled {label}, but {caller} got an injected {status} for it")
            } else {
                format!("{caller} got an injected {status} from {server} for {label}")
            }
        }
        (FaultImpact::LostReply | FaultImpact::Reset, Some(_)) => {
            format!("{server} handled {label}, but its reply to {caller} was lost")
        }
        (FaultImpact::Delay, _) => format!("{label} from {caller} to {server} was delayed"),
        (FaultImpact::Reset, None) => format!("the connection from {caller} to {server} was reset at {label}"),
        _ => format!("{} during the call {label} from {caller} to {server}", in_general(facts, fault)),
    };
    let is_same = |it: &&LabelledCall<'_>| it.call.from == call.from && quoted(&it.label) == label;
    let has_values = !call.values.is_empty();
    if has_values
        && fault.impact() != FaultImpact::Delay
        && facts.calls.iter().filter(is_same).any(|it| it.call.sent > call.sent)
    {
        phrase += &format!("; {caller} then sent it again");
    }
    phrase
}

fn in_general(facts: &FailureFacts<'_>, fault: &FaultRecord) -> String {
    let mut nodes = listed(fault.nodes.iter().map(|node| facts.names.in_sentence(node)));
    if nodes.is_empty() {
        nodes = quoted(&fault.target);
    } else if fault.target == "leader" && matches!(&fault.nodes[..], [node] if !facts.names.is_only_server(node)) {
        nodes = format!("the leader {nodes}");
    }
    let FaultFacts { effect, options, label, caller, outside_host, .. } = facts.fault_facts.get(fault);
    let Some(phrase) = fault::phrase(&effect) else {
        return format!("the fault {} hit {nodes}", quoted(&label));
    };
    let links = match (caller, outside_host) {
        (_, Some(host)) => format!("the link from {nodes} to {}", quoted(&host)),
        (Some(caller), None) => format!("the link from {} to {nodes}", facts.party(&caller)),
        (None, None) => format!("the links of {nodes}"),
    };
    let options = if options.is_empty() { String::new() } else { format!(" ({options})") };
    phrase
        .replace("{was}", if fault.nodes.len() > 1 { "were" } else { "was" })
        .replace("{duration}", &show_duration(Time(fault.end_ns).since(Time(fault.start_ns))))
        .replace("{nodes}", &nodes)
        .replace("{links}", &links)
        .replace("{options}", &options)
}

impl FailureFacts<'_> {
    /// The first call of the requests that this fault has hit. A call between services says most.
    pub(super) fn call_hit_by(&self, fault: &FaultRecord) -> Option<&LabelledCall<'_>> {
        let hit = self.calls.iter().filter(|it| it.call.fault.as_ref().is_some_and(|hit| hit.id == fault.id));
        hit.min_by_key(|it| it.call.from == CLIENTS)
    }

    fn party(&self, node: &str) -> String {
        if node == CLIENTS { "the client".into() } else { self.names.in_sentence(node) }
    }
}
