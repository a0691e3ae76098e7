//! The released names of items that have been renamed.

use check_types::AnomalyType;

use crate::{Anomaly, AnomalyKind};

pub(crate) mod explain {
    pub use crate::explain::{describe as deed, explain_anomaly as story};
}

/// [`Anomaly`] cannot get another field, so its `kind` carries the type as that type's fixed title.
impl From<AnomalyType> for AnomalyKind {
    fn from(anomaly_type: AnomalyType) -> AnomalyKind {
        AnomalyKind::Object(anomaly_type.title())
    }
}

impl Anomaly {
    /// Its stable kind. An anomaly that another program has made up is [`AnomalyType::NoOrder`].
    pub fn anomaly_type(&self) -> AnomalyType {
        let known = AnomalyType::ALL.iter().find(|known| known.title() == self.kind.title());
        known.copied().unwrap_or(AnomalyType::NoOrder)
    }
}
