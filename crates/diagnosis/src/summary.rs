//! Chooses the intervals of heavy load, and averages them. That is all that the rules see.

mod links;
mod nodes;
mod pattern;

#[cfg(test)]
pub(crate) use self::links::ConnectionCeiling;
pub(crate) use self::links::{CallSummary, LinkSummary, sum_links};
pub(crate) use self::nodes::{MachineSummary, NodeSummary, sum_nodes};
pub(crate) use self::pattern::LoadPattern;
use crate::clients::{ClientIntervals, ClientSummary};
use crate::{ObservedLoad, RequestCalls};

/// The peak is this quantile of the requests in flight, so that one hiccup does not set it.
const PEAK_QUANTILE: f64 = 0.9;
/// The load is heavy from this share of the peak.
const HEAVY_SHARE: f64 = 0.25;
/// It is light up to this share.
const LIGHT_SHARE: f64 = 0.15;

/// Indices of intervals.
pub(crate) struct LoadLevels {
    /// Those of the measured span.
    pub all: Vec<usize>,
    pub heavy: Vec<usize>,
    /// These include the warm-up.
    pub light: Vec<usize>,
    pub with_warmup: Vec<usize>,
}

impl LoadLevels {
    /// It goes by the requests in flight, which rise with the rate and also in a stall. `None` if
    /// the span has no interval.
    pub fn choose(load: &ObservedLoad<'_>, clients: &ClientIntervals) -> Option<LoadLevels> {
        let in_flight = |index: usize| clients.intervals[index].in_flight;
        let first = clients.intervals.iter().position(|interval| interval.due > 0.0)?;
        let ends_in_time = |index: &usize| load.activity[*index].end <= load.span.end.seconds() + 1e-6;
        let with_warmup = Vec::from_iter((first..load.activity.len()).take_while(ends_in_time));
        let mut all = with_warmup.clone();
        all.retain(|index| load.activity[*index].end > load.span.start.seconds());

        let mut sorted = Vec::from_iter(all.iter().copied().map(in_flight));
        sorted.sort_by(f64::total_cmp);
        let peak = *sorted.get((sorted.len() as f64 * PEAK_QUANTILE) as usize)?;
        let heavy = Vec::from_iter(all.iter().copied().filter(|index| in_flight(*index) >= HEAVY_SHARE * peak));
        let mut light = with_warmup.clone();
        light.retain(|index| in_flight(*index) < LIGHT_SHARE * peak);
        // Right after the rate has risen, few requests are in flight yet, but they queue already.
        let rate = |indices: &[usize]| ratio(clients.sum(indices, |it| it.due), load.seconds_of(indices));
        let heavy_rate = rate(&heavy);
        light.retain(|index| rate(&[*index]) <= heavy_rate / 2.0);
        // The load began somewhere inside the first interval.
        if light == [first] {
            light.clear();
        }
        (load.seconds_of(&heavy) > 0.0).then_some(LoadLevels { all, heavy, light, with_warmup })
    }
}

/// A system at heavy load.
#[derive(Clone, Debug, Default)]
pub(crate) struct LoadSummary {
    /// For how long it was.
    pub seconds: f64,
    pub clients: ClientSummary,
    pub machine: MachineSummary,
    pub nodes: Vec<NodeSummary>,
    pub links: Vec<LinkSummary>,
    pub requests: Vec<RequestCalls>,
    pub pattern: Option<LoadPattern>,
}

impl LoadSummary {
    pub fn new(load: &ObservedLoad<'_>, clients: &ClientIntervals, levels: &LoadLevels) -> LoadSummary {
        let nodes = sum_nodes(load, &levels.heavy);
        LoadSummary {
            seconds: load.seconds_of(&levels.heavy),
            clients: clients.summary(load, levels),
            machine: MachineSummary::new(load, &levels.heavy),
            nodes: load.nodes.iter().filter_map(|name| Some(NodeSummary::new(name, nodes.get(&**name)?))).collect(),
            links: links::summarize(load, clients, levels),
            requests: Vec::new(),
            pattern: LoadPattern::find(load, clients, levels),
        }
    }

    pub fn node(&self, name: &str) -> Option<&NodeSummary> {
        self.nodes.iter().find(|node| node.name == name)
    }

    pub fn links_from(&self, node: &str) -> impl Iterator<Item = &LinkSummary> {
        self.links.iter().filter(move |link| link.from == node)
    }

    pub fn links_to(&self, node: &str) -> impl Iterator<Item = &LinkSummary> {
        self.links.iter().filter(move |link| link.to == node)
    }
}

impl ObservedLoad<'_> {
    pub(crate) fn seconds_of(&self, indices: &[usize]) -> f64 {
        indices.iter().map(|index| self.activity[*index].seconds()).sum()
    }
}

/// 0 if there is nothing to divide by.
pub(crate) fn ratio(amount: f64, whole: f64) -> f64 {
    if whole > 0.0 && amount > 0.0 { amount / whole } else { 0.0 }
}

/// The item with the highest figure.
pub(crate) fn largest<T>(items: impl IntoIterator<Item = T>, figure: impl Fn(&T) -> f64) -> Option<T> {
    items.into_iter().max_by(|a, b| figure(a).total_cmp(&figure(b)))
}
