//! Finds the value that a register held before the run. Only a read that began before any other
//! operation on its key had succeeded can be the first.

use std::collections::BTreeMap;

use history::{Datum, Outcome};

use super::{Inferred, ObjectOperation};

pub(super) fn infer<'a>(operations: &[&mut ObjectOperation<'a>], inferred: &mut Inferred<'a>) {
    let succeeded = operations.iter().filter(|it| it.outcome == Outcome::Ok);
    let Some(first_done) = succeeded.map(|it| it.done).min() else { return };
    let mut first_reads = Vec::from_iter(operations.iter().filter(|it| it.is_ok("read") && it.sent < first_done));
    first_reads.sort_by_key(|read| read.done);
    let mut by_value: BTreeMap<&Datum, &ObjectOperation> = BTreeMap::new();
    for read in first_reads {
        let begun = operations.iter().take_while(|it| it.sent < read.done);
        let writes = Vec::from_iter(begun.filter(|it| it.function == "write" && it.value == read.value));
        if writes.iter().any(|write| write.outcome != Outcome::Fail) {
            by_value.entry(&read.value).or_insert(read);
            continue;
        }
        if read.value.is_nil() {
            return;
        }
        if let Some(write) = writes.first() {
            inferred.undecided = Some(format!(
                "the value of key {} was there before, or a failed `{}` wrote it; read it in `[[workload.audit]]`",
                read.key,
                write.step.name()
            ));
        }
        inferred.existing.push(read.existing("write", &read.value));
        return;
    }
    for read in by_value.into_values() {
        inferred.alternatives.push(read.alternative(inferred.alternatives.len() + 1));
    }
}
