//! The operations that a user's program declares in its reply to `describe`.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;
use serde_json::Value;

/// The user's operations, and how their arguments are drawn.
#[derive(Clone, Debug, Default, Deserialize)]
pub struct DeclaredOperations {
    #[serde(default, rename = "operations")]
    pub(super) all: Vec<DeclaredOperation>,
    #[serde(default, rename = "model")]
    pub(super) has_model: bool,
}

#[derive(Clone, Debug, Deserialize)]
pub(super) struct DeclaredOperation {
    pub name: String,
    #[serde(default)]
    pub arguments: BTreeMap<String, ArgumentSource>,
    #[serde(default)]
    pub reads: bool,
    /// Whether it sets a key up, and so is sent once, before the others.
    #[serde(default)]
    pub first: bool,
    #[serde(default = "default_weight")]
    pub weight: u32,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum ArgumentSource {
    Choice(Vec<Value>),
    /// With both ends.
    Range(i64, i64),
    Unique,
    /// A result that one of these operations has had on the same key.
    Earlier(Vec<String>),
}

impl DeclaredOperations {
    /// Reads a reply to `describe`.
    ///
    /// # Errors
    /// Why no load can be made of these operations.
    pub fn from_description(description: &Value) -> Result<DeclaredOperations, String> {
        let declared = DeclaredOperations::deserialize(description).map_err(|error| error.to_string())?;
        let mut before = BTreeSet::new();
        for operation in &declared.all {
            operation.validate(&before).map_err(|why| format!("the operation `{}` {why}", operation.name))?;
            before.extend((operation.weight > 0).then_some(operation.name.as_str()));
        }
        if declared.all.iter().filter(|operation| operation.first).count() > 1 {
            return Err("only one operation can be `first`".into());
        }
        if !declared.all.iter().any(DeclaredOperation::is_in_load) {
            return Err("there is no operation for the load".into());
        }
        Ok(declared)
    }
}

impl DeclaredOperation {
    pub fn is_in_load(&self) -> bool {
        !self.first && self.weight > 0
    }

    /// `before` has the names of the operations that are declared before it, and are sent.
    fn validate(&self, before: &BTreeSet<&str>) -> Result<(), String> {
        if before.contains(self.name.as_str()) {
            return Err("is declared twice".into());
        }
        for (argument, source) in &self.arguments {
            let has_values = match source {
                ArgumentSource::Choice(values) => !values.is_empty(),
                ArgumentSource::Range(low, high) => low <= high,
                ArgumentSource::Unique => true,
                ArgumentSource::Earlier(names) => !self.first && names.iter().any(|it| before.contains(it.as_str())),
            };
            if !has_values {
                return Err(format!("has no values to draw `{argument}` from"));
            }
        }
        Ok(())
    }
}

fn default_weight() -> u32 {
    1
}
