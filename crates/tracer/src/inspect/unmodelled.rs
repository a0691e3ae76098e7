//! The features that programs have used and the tracer does not model.

use std::collections::BTreeSet;

use crate::ids::NodeIndex;

#[derive(Default)]
pub(crate) struct Unmodelled(BTreeSet<(String, NodeIndex)>);

impl Unmodelled {
    /// The text completes "n1 used ...".
    pub fn note(&mut self, node: NodeIndex, feature: impl Into<String>) {
        let feature = feature.into();
        log::debug!("{node} used {feature}");
        self.0.insert((feature, node));
    }

    pub fn iter(&self) -> impl Iterator<Item = &(String, NodeIndex)> {
        self.0.iter()
    }
}
