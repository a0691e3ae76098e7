//! A toxic, and the fault that does to packets what Toxiproxy's `toxics/*.go` do to a stream of bytes.

use std::collections::BTreeMap;
use std::time::Duration;

use fault::{FaultKind, FlowEffect, LinkFaults};
use serde::{Deserialize, Serialize};

/// Each type with its attributes.
const TYPES: [(&str, &[&str]); 4] = [
    ("latency", &["latency", "jitter"]),
    ("bandwidth", &["rate"]),
    ("timeout", &["timeout"]),
    ("reset_peer", &["timeout"]),
];

/// In the order of a flow's directions.
const STREAMS: [&str; 2] = ["upstream", "downstream"];

/// Toxiproxy loses no data under a limit, and a shorter queue would make TCP fall below the rate.
const BANDWIDTH_QUEUE: Duration = Duration::from_secs(60);

/// The body of a request that adds or updates a toxic.
#[derive(Deserialize)]
pub(super) struct ToxicFields {
    name: Option<String>,
    r#type: Option<String>,
    stream: Option<String>,
    toxicity: Option<f64>,
    attributes: Option<BTreeMap<String, u32>>,
}

#[derive(Clone, Debug, PartialEq, Serialize)]
pub(super) struct Toxic {
    pub name: String,
    r#type: &'static str,
    stream: String,
    toxicity: f64,
    attributes: BTreeMap<&'static str, u32>,
    #[serde(skip)]
    direction: usize,
    /// It is removed when these test commands have ended.
    #[serde(skip)]
    pub owners: Vec<u64>,
}

/// What a toxic, or a disabled proxy, does to its link.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct ProxyEffect {
    /// The name of the toxic; empty for a disabled proxy.
    pub toxic: String,
    pub flow: FlowEffect,
    pub description: String,
    /// When the open connections are reset, from its start.
    pub resets_after: Option<Duration>,
    /// Whether they are reset when it is removed, so that no dropped data arrives later.
    pub resets_at_end: bool,
}

impl Toxic {
    pub fn from_fields(fields: &ToxicFields, owners: &[u64]) -> Result<Toxic, String> {
        let stream = fields.stream.as_deref().unwrap_or("downstream");
        let Some(direction) = STREAMS.iter().position(|known| known.eq_ignore_ascii_case(stream)) else {
            return Err(format!("the stream `{stream}` is neither upstream nor downstream"));
        };
        let wanted = fields.r#type.as_deref().unwrap_or_default();
        let Some((r#type, attributes)) = TYPES.into_iter().find(|(known, _)| *known == wanted) else {
            let known = TYPES.map(|(name, _)| name).join(", ");
            return Err(format!("invalid toxic type: assize has no `{wanted}`, only {known}"));
        };
        let blank = Toxic {
            name: fields.name.clone().filter(|name| !name.is_empty()).unwrap_or(format!("{wanted}_{stream}")),
            r#type,
            stream: stream.into(),
            toxicity: 1.0,
            attributes: attributes.iter().map(|name| (*name, 0)).collect(),
            direction,
            owners: owners.to_vec(),
        };
        blank.updated(fields)
    }

    /// Only the toxicity and the attributes can change, and those that are left out stay.
    pub fn updated(&self, fields: &ToxicFields) -> Result<Toxic, String> {
        let mut toxic = self.clone();
        toxic.toxicity = fields.toxicity.unwrap_or(self.toxicity);
        if 0.0 < toxic.toxicity && toxic.toxicity < 1.0 {
            return Err(format!("assize has no `toxicity` of {}, only 0 and 1", toxic.toxicity));
        }
        for (name, value) in fields.attributes.iter().flatten() {
            let attribute = toxic.attributes.get_mut(name.to_lowercase().as_str());
            *attribute.ok_or_else(|| format!("the toxic `{}` has no attribute `{name}`", self.r#type))? = *value;
        }
        Ok(toxic)
    }

    /// `None` if it is switched off.
    pub fn effect(&self) -> Option<ProxyEffect> {
        if self.toxicity <= 0.0 {
            return None;
        }
        let set = self.attributes.iter().filter(|(_, value)| **value > 0);
        let attributes = String::from_iter(set.map(|(name, value)| format!(", {name} {value}")));
        let is_timeout = self.r#type == "timeout";
        let timeout = self.milliseconds("timeout");
        Some(ProxyEffect {
            toxic: self.name.clone(),
            flow: self.flow_effect(),
            description: format!("toxic {} ({}{attributes})", self.r#type, STREAMS[self.direction]),
            resets_after: if is_timeout && !timeout.is_zero() { Some(timeout) } else { None },
            resets_at_end: is_timeout,
        })
    }

    fn flow_effect(&self) -> FlowEffect {
        let timeout = self.milliseconds("timeout");
        let mut rules = [LinkFaults::default(); 2];
        let rule = &mut rules[self.direction];
        match self.r#type {
            "latency" => {
                rule.messages.delay = self.milliseconds("latency");
                rule.messages.jitter = self.milliseconds("jitter");
            }
            // At the rate 0 data waits. Here it is dropped, and TCP sends it again.
            "bandwidth" if self.attributes["rate"] == 0 => rule.messages.cut = true,
            "bandwidth" => {
                rule.packets.bandwidth = format!("{}kB/s", self.attributes["rate"]).parse().ok();
                rule.packets.queue = BANDWIDTH_QUEUE;
            }
            "timeout" if timeout.is_zero() => rule.messages.cut = true,
            _ => return FlowEffect::ResetAtData { direction: self.direction, after: timeout },
        }
        FlowEffect::DataRules(rules)
    }

    fn milliseconds(&self, attribute: &str) -> Duration {
        Duration::from_millis(self.attributes.get(attribute).map_or(0, |value| u64::from(*value)))
    }
}

impl ProxyEffect {
    pub fn disabled() -> ProxyEffect {
        ProxyEffect {
            toxic: String::new(),
            flow: FlowEffect::Refuse,
            description: "disabled proxy".into(),
            resets_after: Some(Duration::ZERO),
            resets_at_end: false,
        }
    }

    /// The kind under which reports list it.
    pub fn kind(&self) -> &'static FaultKind {
        match self.flow {
            FlowEffect::DataRules(rules) if rules.iter().any(|rule| rule.messages.cut) => &fault::PARTITION,
            FlowEffect::DataRules(rules) if rules.iter().any(|rule| rule.packets.bandwidth.is_some()) => {
                &fault::BANDWIDTH
            }
            FlowEffect::DataRules(_) => &fault::DELAY,
            _ => &fault::RESET,
        }
    }
}
