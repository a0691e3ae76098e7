//! What a plan accepts that would otherwise keep a run from passing.

use plan::reference::{Field, field};
use plan::{FromValue, Item, Table, ValueError};

/// The setting `untested` at the top of a plan.
pub const UNTESTED_FIELD: Field = field(
    "untested",
    "list of texts",
    "none",
    "the kinds and names of [what may stay untested](reports.md#what-was-not-tested) in a pass",
);

/// The setting `untranslated_assertions` at the top of a plan.
pub const UNTRANSLATED_FIELD: Field = field(
    "untranslated_assertions",
    "list of texts",
    "none",
    "the assertions that [an import](import.md#assertions-that-are-not-translated) could not translate; each is listed as not tested",
);

/// The gaps and losses with which a run may pass.
#[derive(Clone, Debug, Default)]
pub struct AcceptedGaps {
    /// Kinds and names of entries in the list of what was not tested.
    pub untested: Vec<String>,
    /// Whether `objectives.lost_writes` is `"any"`.
    pub any_losses: bool,
}

impl AcceptedGaps {
    pub(crate) fn from_plan(root: &Table<'_>, losses: Option<LossLimit>) -> AcceptedGaps {
        AcceptedGaps {
            untested: root.unexpanded().get("untested").unwrap_or_default(),
            any_losses: losses == Some(LossLimit::Any),
        }
    }
}

/// The value of `objectives.lost_writes`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LossLimit {
    AtMost(u64),
    Any,
}

impl FromValue for LossLimit {
    fn kind() -> String {
        "a whole number or `\"any\"`".into()
    }

    fn from_value(item: &Item) -> Result<LossLimit, ValueError> {
        match item.as_str() {
            Some("any") => Ok(LossLimit::Any),
            Some(_) => Err(ValueError::kind::<LossLimit>(item)),
            None => u64::from_value(item).map(LossLimit::AtMost),
        }
    }

    fn literal(&self) -> String {
        match self {
            LossLimit::AtMost(count) => count.to_string(),
            LossLimit::Any => "\"any\"".into(),
        }
    }
}
