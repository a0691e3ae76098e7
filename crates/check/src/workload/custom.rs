//! The entry of the workload `custom`. Only the user's own model can check its histories: see `crates/check/src/custom`.

use super::{CheckError, Workload};

pub(super) const CUSTOM: Workload = Workload {
    name: "custom",
    aliases: &[],
    summary: "your own operations, checked by your own model and rules",
    models: &["as-specified"],
    settings: &[],
    decide: |_, _, _| Err(CheckError::Unsupported("these operations need a model of your own: `--model FILE`".into())),
};
