//! Reads the facts of a fault from its text and its evidence, which are all that earlier releases have
//! stored.

use super::{FaultFacts, TriggerFacts};
use crate::run_folder::record::FaultRecord;

/// The first words of the texts that do not begin with the name of their effect.
const FIRST_WORDS: [(&str, &str); 5] = [
    ("kill a process of", "kill-process"),
    ("hold at syscall:", FaultFacts::HOLD_AT_SYSTEM_CALLS),
    ("partition isolate", FaultFacts::ISOLATE),
    ("rolling restart", "rolling-restart"),
    ("rolling upgrade", FaultFacts::ROLLING_UPGRADE),
];

pub(super) fn from_record(fault: &FaultRecord) -> FaultFacts {
    let label = fault.text.strip_suffix(fault.target.as_str()).unwrap_or(&fault.text);
    let label = label.trim_end().trim_end_matches(" on");
    let mut facts = FaultFacts { id: fault.id, label: label.into(), trigger: trigger(fault), ..FaultFacts::default() };
    // The plan's own faults may have any name.
    let is_built_in = fault::FAULTS.iter().any(|kind| kind.name == fault.kind) && fault.kind != fault::ACTION.name;
    let mut starts = FIRST_WORDS.into_iter().chain([(fault.kind.as_str(), fault.kind.as_str())]);
    let known = starts.find_map(|(start, effect)| Some((effect, label.strip_prefix(start)?)));
    let Some((effect, rest)) = known.filter(|_| is_built_in) else { return facts };
    facts.effect = effect.into();
    let link = rest.rsplit_once(" from ").and_then(|(options, end)| Some((options, end.split_once(" to")?.0)));
    let options = link.map_or(rest.trim_end_matches(" of").trim_end_matches(" at"), |(options, _)| options);
    facts.options = options.trim().into();
    facts.caller = link.map(|(_, caller)| caller.into());
    if effect == fault::HTTP_ERROR.name {
        let mut words = rest.split_whitespace();
        facts.http_status = words.next().and_then(|status| status.parse().ok());
        facts.replaces_responses = words.next() == Some("after");
    }
    facts
}

fn trigger(fault: &FaultRecord) -> Option<TriggerFacts> {
    let (timing, rest) = fault.evidence.first()?.strip_prefix("it began ")?.split_once(' ')?;
    let (owner, event) = rest.split_once("'s ")?;
    let node = (owner != "a client").then(|| owner.into());
    Some(TriggerFacts { is_before: timing == "before", node, event: event.into() })
}
