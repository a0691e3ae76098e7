//! Tells an expired token from a failure of the system. Clients cannot renew a credential that the
//! plan gives them once, and a correct service refuses it when its time is over.

use std::collections::BTreeMap;

use base::Time;
use history::event::{EventPair, Events};
use history::{ErrorKind, OperationSource};
use sut::InitOutput;

use crate::checking::operation_tally::{OperationKind, is_success};
use crate::plan::RunPlan;
use crate::run_folder::error_response::ErrorResponse;
use crate::run_folder::record::FaultRecord;

pub(crate) const EXPIRY_HINT: &str = "the plan's token may have expired; use one that outlasts the run and its faults";

/// A credential that stays the same for the whole run.
pub(crate) struct FixedCredential<'a> {
    /// Whether a login at the start of the run has given it.
    is_from_login: bool,
    faults: &'a [FaultRecord],
    history: &'a dyn OperationSource,
    has_steps: bool,
}

impl<'a> FixedCredential<'a> {
    /// `None` if the clients have none. A stored plan has variables in place of written-out secrets.
    pub fn find(plan: &RunPlan, faults: &'a [FaultRecord], history: &'a dyn OperationSource) -> Option<Self> {
        let mut texts = plan.settings.texts();
        texts.retain(|(path, _)| path.starts_with("client.") || path.starts_with("workload."));
        let uses = |prefix: &str| texts.iter().any(|(_, text)| text.contains(prefix));
        let is_from_login = uses(InitOutput::PREFIX) || plan.settings.has("workload.setup");
        let has_steps = !plan.load.generator.steps().is_empty();
        (is_from_login || uses("{env.")).then_some(FixedCredential { is_from_login, faults, history, has_steps })
    }

    /// Whether its expiry would explain this response to something that has last worked at that time.
    /// Refusals that begin with a fault rather show lost accounts, but a session may end with its server.
    pub fn explains(&self, response: &ErrorResponse, last_success: Time) -> bool {
        const GRPC_UNAUTHENTICATED: u16 = 16;
        let body = response.body.to_lowercase();
        let names_credential = body.contains("token") || body.contains("credential");
        match response.status {
            401 | 403 | GRPC_UNAUTHENTICATED if body.contains("expired") => true,
            401 | GRPC_UNAUTHENTICATED => self.is_from_login || !self.is_followed_by_fault(last_success),
            403 => (self.is_from_login || names_credential) && !self.is_followed_by_fault(last_success),
            _ => false,
        }
    }

    /// The kinds of operations that have worked and then ended in refusals of it, each with its last success.
    pub fn refused_kinds<'e>(&self, events: impl Fn() -> Option<&'e Events>) -> BTreeMap<OperationKind, Time> {
        let mut last_successes = BTreeMap::new();
        let mut last_errors = BTreeMap::new();
        for operation in self.history.sent() {
            let kind = OperationKind::from_request(&operation.request, self.has_steps);
            if is_success(&operation.completion) {
                last_successes.insert(kind, operation.done);
                last_errors.remove(&kind);
            } else if operation.completion.error == ErrorKind::Other {
                last_errors.insert(kind, (operation.sent, operation.process.0));
            }
        }
        last_successes.retain(|kind, last_success| {
            let response = last_errors.get(kind).and_then(|&(sent, process)| response_to(events()?, sent, process));
            response.is_some_and(|response| self.explains(&response, *last_success))
        });
        last_successes
    }

    /// Whether a fault was in force between a success and the next error response.
    fn is_followed_by_fault(&self, success: Time) -> bool {
        let next = self.history.sent().find(|it| it.sent >= success && it.completion.error == ErrorKind::Other);
        let refused = next.map_or(Time::MAX, |operation| operation.sent);
        let mut faults = self.faults.iter().filter(|fault| fault.has_begun());
        faults.any(|fault| success <= Time(fault.end_ns) && Time(fault.start_ns) <= refused)
    }
}

fn response_to(events: &Events, sent: Time, process: u32) -> Option<ErrorResponse> {
    let is_wanted = |it: &EventPair<'_>| it.invoke.time() == Some(sent.0) && it.invoke.process() == Some(process);
    ErrorResponse::from_event(&events.operations().ok()?.iter().find(is_wanted)?.complete?)
}
