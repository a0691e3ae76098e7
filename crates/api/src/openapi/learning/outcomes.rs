//! What has become of each write of the OpenAPI file.

use std::collections::BTreeMap;

use import::openapi::Endpoint;

use crate::openapi::proposing::obstacles::Obstacle;
use crate::openapi::proposing::paths::title;
use crate::results::record::reach::ApiReach;

#[derive(Clone, PartialEq)]
pub(super) enum WriteOutcome {
    /// It was never sent.
    Skipped(Obstacle),
    Dropped(Obstacle),
    Learnt,
    /// A resource is read or listed with it, so it is no write.
    Read,
}

/// By their methods and paths.
pub(super) struct WriteOutcomes(BTreeMap<String, WriteOutcome>);

impl WriteOutcomes {
    pub fn new(endpoints: &[Endpoint]) -> WriteOutcomes {
        let writes = endpoints.iter().filter(|endpoint| endpoint.method != "GET");
        WriteOutcomes(writes.map(|write| (title(write), WriteOutcome::Skipped(Obstacle::NotTried))).collect())
    }

    /// Keeps an earlier outcome that has come further.
    pub fn set(&mut self, endpoint: &Endpoint, outcome: WriteOutcome) {
        let Some(known) = self.0.get_mut(&title(endpoint)) else { return };
        match (&*known, &outcome) {
            (WriteOutcome::Learnt | WriteOutcome::Read, _) | (WriteOutcome::Dropped(_), WriteOutcome::Skipped(_)) => {}
            // A creation has no object of its own to name.
            (WriteOutcome::Skipped(why), WriteOutcome::Skipped(Obstacle::NoOwnObject))
                if *why != Obstacle::NotTried => {}
            _ => *known = outcome,
        }
    }

    pub fn is_learnt(&self, endpoint: &Endpoint) -> bool {
        self.0.get(&title(endpoint)) == Some(&WriteOutcome::Learnt)
    }

    pub fn count(&self) -> usize {
        self.0.values().filter(|outcome| **outcome != WriteOutcome::Read).count()
    }

    pub fn count_tried(&self) -> usize {
        self.count() - self.untried().len()
    }

    /// For the API file.
    pub fn skipped(&self) -> Vec<(String, String)> {
        let with_reason = |(title, outcome): (&String, &WriteOutcome)| match outcome {
            WriteOutcome::Skipped(why) => Some((title.clone(), why.to_string())),
            _ => None,
        };
        self.0.iter().filter_map(with_reason).collect()
    }

    /// The writes that were tried in vain, each with the reason.
    pub fn unlearnt(&self) -> BTreeMap<String, String> {
        let with_reason = |(title, outcome): (&String, &WriteOutcome)| match outcome {
            WriteOutcome::Skipped(why) | WriteOutcome::Dropped(why) if why.is_gap() => {
                Some((title.clone(), format!("it was not learnt: {why}")))
            }
            _ => None,
        };
        self.0.iter().filter_map(with_reason).collect()
    }

    pub fn untried(&self) -> Vec<String> {
        let untried = self.0.iter().filter(|(_, outcome)| **outcome == WriteOutcome::Skipped(Obstacle::NotTried));
        untried.map(|(title, _)| title.clone()).collect()
    }

    pub fn reach(&self) -> ApiReach {
        let mut reach = ApiReach::default();
        for outcome in self.0.values() {
            match outcome {
                WriteOutcome::Skipped(why) | WriteOutcome::Dropped(why) => reach.add(why),
                WriteOutcome::Learnt => reach.learnt += 1,
                WriteOutcome::Read => {}
            }
        }
        reach
    }
}
