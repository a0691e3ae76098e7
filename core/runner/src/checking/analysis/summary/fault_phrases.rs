//! Says in a clause what a fault did.

use base::Time;
use base::units::show_duration;

use super::wording::{listed, quoted};
use super::{FailureFacts, LabelledCall};
use crate::run_folder::calls::CLIENTS;
use crate::run_folder::record::FaultRecord;

/// By the first words of a fault's text. `{options}` is the rest of that text, up to the target. Other
/// faults are quoted as the plan has them.
const PHRASES: [(&str, &str); 27] = [
    ("kill a process of", "a process of {nodes} was killed"),
    ("kill", "{nodes} {was} killed"),
    ("power-cut", "{nodes} lost power"),
    ("pause", "{nodes} {was} paused for {duration}"),
    ("hold at syscall:", "threads of {nodes} were delayed at system calls"),
    ("hold", "threads of {nodes} were delayed{options}"),
    ("wipe", "{nodes} lost all data"),
    ("partition isolate", "{nodes} {was} cut off by a partition for {duration}"),
    ("partition", "a partition{options} cut {links} for {duration}"),
    ("delay", "traffic was delayed{options} on {links}"),
    ("loss", "packets were lost{options} on {links}"),
    ("flaky", "packets were lost and delayed{options} on {links}"),
    ("duplicate", "packets were duplicated{options} on {links}"),
    ("reorder", "packets were reordered{options} on {links}"),
    ("bandwidth", "the bandwidth was limited{options} on {links}"),
    ("reset", "connections were reset{options} on {links}"),
    ("lost-reply", "replies were lost{options} on {links}"),
    ("http-error", "HTTP errors were injected{options} on {links}"),
    ("full-disk", "the disk of {nodes} was full"),
    ("failing-disk", "the disk of {nodes} returned errors"),
    ("slow-disk", "the disk of {nodes} was slowed down{options}"),
    ("flip-bit", "a bit was flipped in a file{options} of {nodes}"),
    ("truncate-file", "a file{options} of {nodes} was truncated"),
    ("new-address", "{nodes} got a new address"),
    ("dns", "name lookups were disturbed{options} for {nodes}"),
    ("rolling restart", "{nodes} had a rolling restart"),
    ("rolling upgrade", "{nodes} had a rolling upgrade"),
];

pub(super) fn describe(facts: &FailureFacts<'_>, fault: &FaultRecord) -> String {
    match (fault.trigger(), facts.call_hit_by(fault)) {
        (Some(event), _) => format!("{} right {}", in_general(facts, fault), with_owner(facts, fault, event)),
        (None, Some(call)) => at_call(facts, fault, call),
        (None, None) => in_general(facts, fault),
    }
}

/// Turns ``after n1's unlink `log` `` into ``after its unlink `log` ``, if the fault has hit that node.
fn with_owner(facts: &FailureFacts<'_>, fault: &FaultRecord, event: &str) -> String {
    match &fault.nodes[..] {
        [node] => facts.names.rename(&event.replacen(&format!(" {node}'s "), " its ", 1)),
        _ => facts.names.rename(event),
    }
}

fn at_call(facts: &FailureFacts<'_>, fault: &FaultRecord, LabelledCall { call, label }: &LabelledCall<'_>) -> String {
    let caller = facts.party(&call.from);
    let server = facts.party(&call.to);
    let label = quoted(label);
    let mut phrase = match (fault.kind.as_str(), &call.reply) {
        ("http-error", reply) => {
            let status = fault.text.split(' ').nth(1).unwrap_or("an error");
            if reply.is_some() && fault.text.split(' ').nth(2) == Some("after") {
                format!("{server} handled {label}, but {caller} got an injected {status} for it")
            } else {
                format!("{caller} got an injected {status} from {server} for {label}")
            }
        }
        ("lost-reply" | "reset", Some(_)) => format!("{server} handled {label}, but its reply to {caller} was lost"),
        ("reset", None) => format!("the connection from {caller} to {server} was reset at {label}"),
        _ => format!("{} during the call {label} from {caller} to {server}", in_general(facts, fault)),
    };
    let is_same = |it: &&LabelledCall<'_>| it.call.from == call.from && quoted(&it.label) == label;
    let has_values = !call.values.is_empty();
    if has_values && facts.calls.iter().filter(is_same).any(|it| it.call.sent > call.sent) {
        phrase += &format!("; {caller} then sent it again");
    }
    phrase
}

fn in_general(facts: &FailureFacts<'_>, fault: &FaultRecord) -> String {
    let mut nodes = listed(fault.nodes.iter().map(|node| facts.names.in_sentence(node)));
    if nodes.is_empty() {
        nodes = quoted(&fault.target);
    } else if fault.target == "leader" && fault.nodes.len() == 1 && nodes.starts_with('`') {
        nodes = format!("the leader {nodes}");
    }
    let effect = fault.text.strip_suffix(fault.target.as_str()).unwrap_or(&fault.text);
    let effect = effect.trim_end().trim_end_matches(" on");
    let known = PHRASES.iter().find_map(|(start, phrase)| Some((effect.strip_prefix(start)?, phrase)));
    // The plan's own faults may have any name.
    let is_own = ["command", "action"].contains(&fault.kind.as_str());
    let (options, phrase) = match known {
        Some(known) if !is_own => known,
        _ => return format!("the fault {} hit {nodes}", quoted(effect)),
    };
    let (options, links) =
        match options.rsplit_once(" from ").and_then(|(options, end)| Some((options, end.split_once(" to")?.0))) {
            Some((options, caller)) => (options, format!("the link from {} to {nodes}", facts.party(caller))),
            None => (options.trim_end_matches(" of").trim_end_matches(" at"), format!("the links of {nodes}")),
        };
    let options = if options.is_empty() { String::new() } else { format!(" ({})", options.trim()) };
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
