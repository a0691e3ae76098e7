//! Converts an imported history into the form that certificates refer to.

use std::collections::BTreeMap;

use history::History;
use history::event::Events;
use history::object::{ObjectAction, Objects};
use history::txn::Transactions;
use verifier::HistoryRef;

use crate::workload::{CheckError, Workload, register_history};

/// The history that a certificate is about. Operations are numbered in order of invocation, from 0.
#[derive(Debug)]
#[allow(clippy::large_enum_variant, reason = "there is one at a time, and what it holds is public")]
pub enum Subject {
    /// Registers.
    Registers(Box<History>),
    /// Another object.
    Objects(Objects),
    /// Transactions.
    Transactions(Box<Transactions>),
}

impl Subject {
    /// Converts the events of a workload.
    pub fn from_events(events: &Events, workload: &Workload) -> Result<Subject, CheckError> {
        Subject::from_events_with(events, workload, &BTreeMap::new())
    }

    /// Like [`Subject::from_events`], with the workload's
    /// [settings](crate::CheckRequest::settings).
    pub fn from_events_with(
        events: &Events,
        workload: &Workload,
        settings: &BTreeMap<String, String>,
    ) -> Result<Subject, CheckError> {
        Ok(match workload.name {
            "register" | "cas-register" => Subject::Registers(Box::new(register_history(events, settings)?)),
            "list-append" | "rw-register" => {
                let lists = workload.name == "list-append";
                Subject::Transactions(Box::new(history::txn::from_events(events, lists)?))
            }
            "scenario" => {
                let text = "there are no certificates of scenarios, whose parts are checked against several models";
                return Err(CheckError::Unsupported(text.into()));
            }
            name @ ("files" | "job" | "api" | "custom") => {
                return Err(CheckError::Unsupported(format!("there are no certificates of the workload `{name}`")));
            }
            name => {
                let mut objects = history::object::from_events(events)?;
                if name == "comments" {
                    // The rows are a set that only grows.
                    let writes = objects.calls.iter_mut().filter(|call| call.action == ObjectAction::Transact);
                    writes.for_each(|call| call.action = ObjectAction::Add);
                }
                Subject::Objects(objects)
            }
        })
    }

    /// The history, borrowed for the verifier.
    pub(super) fn history(&self) -> HistoryRef<'_> {
        match self {
            Subject::Registers(history) => HistoryRef::Registers(history),
            Subject::Objects(history) => HistoryRef::Objects(history),
            Subject::Transactions(history) => HistoryRef::Transactions(history),
        }
    }

    /// The number of operations or transactions.
    pub fn len(&self) -> usize {
        self.history().len()
    }

    /// Whether the history is empty.
    pub fn is_empty(&self) -> bool {
        self.history().is_empty()
    }

    /// The reason why the history proves nothing, if no operation succeeded.
    pub fn unobserved(&self) -> Option<String> {
        self.history().unobserved()
    }

    /// A hash of everything that is checked. It detects a mix-up of histories, but not a forgery.
    pub fn fingerprint(&self) -> u64 {
        self.history().fingerprint()
    }
}
