//! How the requests of one trial are sent, and the form of that in `api.trial`.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::observing::timings::PairTiming;
use crate::sending::calls::{AimedFault, CallEffect, RequestCall};

#[derive(Clone)]
pub(crate) enum TrialSchedule {
    AtOnce(PairTiming),
    WithFault { fault: AimedFault, retries: bool },
}

/// The trial that a fresh run examines without any undo.
#[derive(Clone)]
pub(crate) struct FirstTrial {
    pub schedule: TrialSchedule,
    /// Only these are compared, because the masks say nothing of what a process writes only once, such as
    /// a thumbnail.
    pub tables: BTreeSet<String>,
    /// Those of the suspect, whose many serial runs have shown what depends on new ids or on the time.
    pub masks: BTreeSet<String>,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct StoredTrial {
    /// Only a pair has them.
    #[serde(skip_serializing_if = "Option::is_none")]
    starts_us: Option<[u32; 2]>,
    /// The index of the request whose call gets the fault.
    request: usize,
    call: Option<RequestCall>,
    fault: String,
    delay_us: u32,
    retries: bool,
    tables: BTreeSet<String>,
    masks: BTreeSet<String>,
}

impl TrialSchedule {
    /// The fault, with the index of its request.
    pub fn fault(&self) -> Option<(usize, &AimedFault)> {
        match self {
            TrialSchedule::AtOnce(timing) => timing.delayed.as_ref().map(|(index, fault)| (*index, fault)),
            TrialSchedule::WithFault { fault, .. } => Some((0, fault)),
        }
    }

    pub fn is_race(&self) -> bool {
        matches!(self, TrialSchedule::AtOnce(_))
    }
}

impl FirstTrial {
    pub fn to_json(&self) -> String {
        let micros = |span: Duration| span.as_micros() as u32;
        let mut stored =
            StoredTrial { tables: self.tables.clone(), masks: self.masks.clone(), ..StoredTrial::default() };
        match &self.schedule {
            TrialSchedule::AtOnce(timing) => stored.starts_us = Some(timing.starts.map(micros)),
            TrialSchedule::WithFault { retries, .. } => stored.retries = *retries,
        }
        if let Some((request, AimedFault { call, effect })) = self.schedule.fault() {
            stored = StoredTrial { request, call: Some(call.clone()), fault: effect.kind().into(), ..stored };
            if let CallEffect::Delay(delay) = effect {
                stored.delay_us = micros(*delay);
            }
        }
        serde_json::to_string(&stored).expect("plain data")
    }

    pub fn from_json(text: &str) -> Option<FirstTrial> {
        let span = |micros: u32| Duration::from_micros(micros.into());
        let stored: StoredTrial = serde_json::from_str(text).ok()?;
        let effects = [
            CallEffect::LostReply,
            CallEffect::Reset,
            CallEffect::KillCaller,
            CallEffect::Delay(span(stored.delay_us)),
        ];
        let effect = effects.into_iter().find(|effect| effect.kind() == stored.fault);
        let fault = stored.call.zip(effect).map(|(call, effect)| AimedFault { call, effect });
        let schedule = match stored.starts_us {
            Some(starts) => TrialSchedule::AtOnce(PairTiming {
                starts: starts.map(span),
                delayed: fault.map(|it| (stored.request, it)),
            }),
            None => TrialSchedule::WithFault { fault: fault?, retries: stored.retries },
        };
        (stored.request < 2).then_some(FirstTrial { schedule, tables: stored.tables, masks: stored.masks })
    }
}
