//! The released functions that know the section `[security]` without a registry.

use plan::{Document, EffectivePlan};

use super::{Redact, redact_all};
use crate::run_folder::end_record::EndRecord;
use crate::run_folder::record::{Metrics, RunRecord};

/// Whether an audit creates identities, whose passwords are not in the stored plan.
pub(super) fn has_identities(settings: &EffectivePlan) -> bool {
    settings.has("security.access")
}

#[doc(hidden)]
pub fn redact_identity_passwords(document: &mut Document) {
    super::redact_passwords(document, &|setting| {
        setting.starts_with("security.access.identities.") && setting.ends_with(".password")
    });
}

impl Redact for RunRecord {
    fn redacted(mut self) -> Self {
        redact_all(self.command.iter_mut().chain(&mut self.notes));
        redact_all(self.versions.iter_mut().flat_map(|(name, version)| [name, version]));
        self
    }
}

impl Redact for Metrics {
    fn redacted(mut self) -> Self {
        redact_all(self.problems.iter_mut().flat_map(|problem| problem.evidence.iter_mut().chain([&mut problem.text])));
        redact_all(&mut self.may_differ);
        self
    }
}

impl Redact for EndRecord {
    fn redacted(mut self) -> Self {
        let reads = &mut self.final_reads;
        redact_all(reads.nodes.iter_mut().map(|node| &mut node.error).chain([&mut reads.error]));
        redact_all(self.probes.iter_mut().map(|probe| &mut probe.error));
        self
    }
}
