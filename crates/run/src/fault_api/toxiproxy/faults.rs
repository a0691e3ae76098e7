//! Starts and heals faults until they match the proxies. It takes one step at a time, because their
//! order matters: a connection must be reset while new ones are refused, or its data is still dropped.

use std::collections::BTreeMap;
use std::sync::Arc;

use base::Time;
use runner::{FaultState, TestContext};

use super::link::ProxyLink;
use super::proxy::LinkProxy;
use super::toxic::ProxyEffect;
use crate::fault_api::views;

/// In the run folder: the faults of each proxy that has an alias.
pub(super) const ALIASES_FILE: &str = "toxiproxy-aliases.json";

#[derive(Default)]
pub(super) struct ProxyFaults {
    started: Vec<StartedEffect>,
    /// The fault that the last step has started or healed.
    awaited: Option<u32>,
    /// The faults that the next steps heal.
    to_heal: Vec<u32>,
    /// The faults of the proxies that have an alias, by their names.
    at_aliases: BTreeMap<String, Vec<u32>>,
}

struct StartedEffect {
    link: ProxyLink,
    effect: ProxyEffect,
    fault: u32,
    /// When the open connections are to be reset.
    reset_at: Option<Time>,
}

impl ProxyFaults {
    /// Returns whether the faults match the proxies. The error says why one could not be started.
    /// Its change is then taken back.
    pub fn advance(&mut self, proxies: &mut [LinkProxy], run: &mut TestContext<'_>) -> Result<bool, String> {
        if let Some(status) = self.awaited.and_then(|id| run.faults.status(id)) {
            if status.state.is_changing() {
                return Ok(false);
            }
            self.awaited = None;
            // A fault of a link has evidence before its heal only if it could not begin.
            if status.state != FaultState::Healed && !status.record.evidence.is_empty() {
                for failed in self.started.extract_if(.., |started| started.fault == status.record.id) {
                    undo(proxies, &failed.link, &failed.effect);
                    if !status.state.is_over() {
                        self.to_heal.push(failed.fault);
                    }
                }
                return Err(format!("`{}` is not possible: {}", status.record.text, status.record.evidence.join("; ")));
            }
        }
        // The run's own API can heal them too, and a toxic must not stay listed without its effect.
        let is_over = |fault| run.faults.status(fault).is_some_and(|status| status.state.is_over());
        for healed in self.started.extract_if(.., |started| is_over(started.fault)) {
            undo(proxies, &healed.link, &healed.effect);
        }
        self.awaited = self.step(proxies, run)?;
        Ok(self.awaited.is_none())
    }

    /// Starts or heals one fault, and returns its id. `None` if there is nothing to do.
    fn step(&mut self, proxies: &mut [LinkProxy], run: &mut TestContext<'_>) -> Result<Option<u32>, String> {
        if let Some(fault) = self.to_heal.pop() {
            run.faults.heal(fault);
            return Ok(Some(fault));
        }
        // The new form of an updated toxic starts before the old one ends, so no data slips through.
        if let Some((link, effect)) = self.first_missing(proxies) {
            let fault = start(&link, Some(&effect), run).inspect_err(|_| undo(proxies, &link, &effect))?;
            let reset_at = effect.resets_after.map(|after| run.now + after);
            if proxies.iter().any(|proxy| proxy.link == link && proxy.is_listed()) && link.alias.is_some() {
                self.at_aliases.entry(link.name.clone()).or_default();
            }
            self.record(&link, fault, run);
            self.started.push(StartedEffect { link, effect, fault, reset_at });
            return Ok(Some(fault));
        }
        if let Some(index) = self.started.iter().position(|it| !effects_on(proxies, &it.link).contains(&it.effect)) {
            let StartedEffect { link, effect, fault, .. } = self.started.remove(index);
            let is_updated = effects_on(proxies, &link).iter().any(|other| other.toxic == effect.toxic);
            let is_active = run.faults.status(fault).is_some_and(|status| status.state == FaultState::Active);
            self.to_heal.push(fault);
            if effect.resets_at_end && is_active && !is_updated {
                return self.reset(&link, run).map(Some);
            }
            return self.step(proxies, run);
        }
        let Some(due) = self.started.iter_mut().find(|it| it.reset_at.is_some_and(|at| at <= run.now)) else {
            return Ok(None);
        };
        due.reset_at = None;
        let link = due.link.clone();
        self.reset(&link, run).map(Some)
    }

    /// An effect that has no fault yet.
    fn first_missing(&self, proxies: &[LinkProxy]) -> Option<(ProxyLink, ProxyEffect)> {
        proxies.iter().find_map(|proxy| {
            let is_started =
                |effect: &ProxyEffect| self.started.iter().any(|it| it.link == proxy.link && it.effect == *effect);
            let effect = proxy.effects().into_iter().find(|effect| !is_started(effect))?;
            Some((proxy.link.clone(), effect))
        })
    }

    fn reset(&mut self, link: &ProxyLink, run: &mut TestContext<'_>) -> Result<u32, String> {
        let fault = start(link, None, run)?;
        self.to_heal.push(fault);
        self.record(link, fault, run);
        Ok(fault)
    }

    fn record(&mut self, link: &ProxyLink, fault: u32, run: &mut TestContext<'_>) {
        let Some(faults) = self.at_aliases.get_mut(&link.name) else { return };
        faults.push(fault);
        if let Err(error) = run.folder.write_json(ALIASES_FILE, &self.at_aliases) {
            run.notes.push(format!("the faults of the proxy `{}` cannot be recorded: {error}", link.name));
        }
    }
}

fn effects_on(proxies: &[LinkProxy], link: &ProxyLink) -> Vec<ProxyEffect> {
    proxies.iter().filter(|proxy| proxy.link == *link).flat_map(LinkProxy::effects).collect()
}

fn undo(proxies: &mut [LinkProxy], link: &ProxyLink, effect: &ProxyEffect) {
    proxies.iter_mut().filter(|proxy| proxy.link == *link).for_each(|proxy| proxy.undo(effect));
}

/// Requests a fault of a link: a reset, or one with this effect in its place.
fn start(link: &ProxyLink, effect: Option<&ProxyEffect>, run: &mut TestContext<'_>) -> Result<u32, String> {
    let mut request = run.faults.read(&link.reset_settings(&views::nodes(run.host, false)))?;
    let spec = &mut request.spec;
    if let Some(effect) = effect {
        let flows = spec.flows().expect("a reset is a fault of flows");
        spec.effect = Arc::new(flows.with_effect(effect.flow, effect.description.clone()));
        spec.kind = effect.kind();
    }
    run.faults.submit(request, &run.running)
}
