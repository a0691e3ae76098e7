//! Finds out whether a violation is due to a client that sends the operations of all keys to one object.
//!
//! The Python library reports the operations that were answered without a look at their key. Of other
//! clients there is only a sign: the history fits a single object. A system that mixes its keys up
//! shows the same, so that alone excuses nothing.

use crate::search::Map;

use crate::custom::model_check::{ModelCheck, ModelFindings};
use crate::custom::named_history::NamedHistory;
use crate::custom::protocol::{DescribedOperation, Description, ModelError, ModelProgram};
use crate::custom::verdict::Violation;

const ADVICE: &str = "put the key into each request, or set `workload.keys = 1` and `workload.operations_per_key = 0`";

/// The operations of a run that may have reached the objects of other keys.
pub(crate) struct IgnoredKeys<'a> {
    history: &'a NamedHistory,
    description: &'a Description,
    has_several_keys: bool,
    keyless: Vec<&'a DescribedOperation>,
}

impl<'a> IgnoredKeys<'a> {
    pub fn new(history: &'a NamedHistory, description: &'a Description) -> IgnoredKeys<'a> {
        let has_several_keys = history.is_own && history.operations.windows(2).any(|pair| pair[0].key != pair[1].key);
        // An earlier result names the object as well as the key does, unless several keys have it.
        let lacks_id = |it: &DescribedOperation| it.sources().is_empty() || repeats_across_keys(history, &it.name);
        let is_keyless = |it: &&DescribedOperation| history.keyless.contains(&it.name) && lacks_id(it);
        let keyless = description.operations.iter().filter(|_| has_several_keys).filter(is_keyless).collect();
        IgnoredKeys { history, description, has_several_keys, keyless }
    }

    /// Removes the violations that an ignored key may have caused, and returns the operations to blame for them.
    pub fn excuse_model(
        &self,
        findings: &mut ModelFindings,
        check: &ModelCheck<'_>,
        program: &mut dyn ModelProgram,
    ) -> Result<Vec<String>, ModelError> {
        if findings.violations.is_empty() || !self.has_several_keys {
            return Ok(Vec::new());
        }
        let keyless = Vec::from_iter(self.keyless.iter().filter(|it| self.description.is_modeled(&it.name)));
        let names = Vec::from_iter(keyless.iter().map(|operation| operation.name.clone()));
        if keyless.is_empty() {
            findings.violations[0].lines.extend(self.hint(check.fits_one_object(program)));
        } else if keyless.iter().all(|operation| operation.reads) {
            // They have changed no object, so the other operations can be checked without them.
            *findings = check.run(program, &names)?;
        } else if !self.names_objects_by_id() || check.fits_one_object(program) {
            findings.violations.clear();
        } else {
            findings.violations[0].lines.extend(self.hint(false));
        }
        Ok(if findings.violations.is_empty() { names } else { Vec::new() })
    }

    /// The operations to blame for the violation of a rule that tells keys apart; none if the system is.
    pub fn excuse_rule(&self, violation: &Violation) -> Vec<String> {
        if self.names_objects_by_id() {
            return Vec::new();
        }
        let blamed = Vec::from_iter(violation.operations(self.history).map(|operation| &operation.name));
        let may_be_cause = |operation: &DescribedOperation| {
            let changes_objects = !operation.reads && operation.modeled != Some(false);
            changes_objects || blamed.is_empty() || blamed.contains(&&operation.name)
        };
        self.keyless.iter().filter(|it| may_be_cause(it)).map(|operation| operation.name.clone()).collect()
    }

    /// The line for a violation that stands, if there is a suspicion.
    fn hint(&self, fits_one_object: bool) -> Option<String> {
        if fits_one_object {
            let sign = "the answers fit one object for all keys, as if `c.key` did not reach the system";
            return Some(format!("Check the plan too: {sign}; {ADVICE}."));
        }
        let name = self.history.keyless.iter().find(|name| self.description.is_modeled(name))?;
        Some(format!("Check the plan too: `{name}` does not use `c.key`, which is right only if ids name the objects."))
    }

    /// Whether the script needs no key: some operations create objects, and all others get their ids.
    fn names_objects_by_id(&self) -> bool {
        let all = &self.description.operations;
        let creates = |name: &str| all.iter().any(|operation| operation.sources().contains(&name));
        let mut without_id = all.iter().filter(|it| it.sources().is_empty() && it.modeled != Some(false));
        without_id.all(|operation| creates(&operation.name) && self.history.keyless.contains(&operation.name))
    }
}

/// The reason for `unknown`.
pub(crate) fn reason(operations: &[String]) -> String {
    let names = Vec::from_iter(operations.iter().map(|name| format!("`{name}`"))).join(", ");
    format!("`c.key` is not used in {names}, so all keys are one; {ADVICE}")
}

/// Whether two keys have had a call of this operation with the same arguments.
fn repeats_across_keys(history: &NamedHistory, name: &str) -> bool {
    let mut keys = Map::default();
    let mut calls = history.operations.iter().filter(|operation| operation.name == name);
    calls.any(|call| *keys.entry(&call.arguments).or_insert(&call.key) != &call.key)
}
