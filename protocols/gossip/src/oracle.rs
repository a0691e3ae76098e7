//! The invariants of gossip members that the simulator checks after every step, and the convergence
//! that it checks after a period without faults.

use std::time::Duration;

use base::{NodeId, Time};
use proto::Oracle;

use crate::server::{Event, Server};
use crate::settings::Settings;
use crate::status::Condition;

/// All oracles, for a cluster with these settings.
pub fn all(settings: &Settings) -> Vec<Box<dyn Oracle<Server>>> {
    let initial = u32::from(settings.joined);
    let incarnations = vec![(initial, initial); settings.nodes];
    let probed_indirectly = |event: &Event| match event {
        Event::Accused { node, asked: 0, others } if *others > 0 => {
            Err(format!("{node} is suspected, and none of {others} others got a request to probe it"))
        }
        _ => Ok(()),
    };
    let suspect_notified = |event: &Event| match event {
        Event::Buried { node, was_told: false } => {
            Err(format!("{node} is declared dead by an accuser that never notified it"))
        }
        _ => Ok(()),
    };
    vec![
        Box::new(OwnIncarnation(incarnations)),
        Box::new(Rule("precedence", precedence)),
        Box::new(Rule("join", join)),
        Box::new(Rule("others-asked", probed_indirectly)),
        Box::new(Rule("suspect-told", suspect_notified)),
        Box::new(Agreement { span: convergence_time(settings), first: None }),
    ]
}

/// An invariant of single events.
#[derive(Clone, Copy)]
struct Rule(&'static str, fn(&Event) -> Result<(), String>);

impl Oracle<Server> for Rule {
    fn name(&self) -> &'static str {
        self.0
    }

    fn after_step(&mut self, _at: Time, _node: NodeId, server: &Server) -> Result<(), String> {
        server.events().iter().try_for_each(self.1)
    }

    fn fork(&self) -> Option<Box<dyn Oracle<Server>>> {
        Some(Box::new(*self))
    }
}

/// A member's status only increases, so a dead member returns only with a higher incarnation.
fn precedence(event: &Event) -> Result<(), String> {
    match event {
        Event::Changed { node, before, after } if after < before => {
            Err(format!("{node} was {before}, and is now considered {after}"))
        }
        _ => Ok(()),
    }
}

/// A merge yields the greater of the two values.
fn join(event: &Event) -> Result<(), String> {
    match event {
        Event::Merged { id, by, before, said, after } if after != before.max(said) => {
            let object = id.object;
            let key = id.key;
            Err(format!("{object:?} {key}: {} and {} of {by} merge to {}", before.rank, said.rank, after.rank))
        }
        _ => Ok(()),
    }
}

/// Only a member raises its own incarnation, so no other member knows one that it never had. Hence
/// no view contains a member that never started, and none returns with an outdated incarnation.
///
/// For each node, its own incarnation and the highest that another member knows.
#[derive(Clone)]
struct OwnIncarnation(Vec<(u32, u32)>);

impl Oracle<Server> for OwnIncarnation {
    fn name(&self) -> &'static str {
        "own-incarnation"
    }

    fn after_step(&mut self, _at: Time, me: NodeId, server: &Server) -> Result<(), String> {
        for event in server.events() {
            let Event::Changed { node, after, .. } = event else { continue };
            let (own, seen) = &mut self.0[node.index()];
            if *node == me {
                *own = after.incarnation()
            } else {
                *seen = after.incarnation().max(*seen)
            }
            if seen > own {
                return Err(format!("{node} lives in incarnation {own}, and others have heard of {seen}"));
            }
        }
        Ok(())
    }

    fn fork(&self) -> Option<Box<dyn Oracle<Server>>> {
        Some(Box::new(self.clone()))
    }
}

/// Convergence: after a period without faults, all members are alive and have the same view and
/// data.
#[derive(Clone)]
struct Agreement {
    span: Duration,
    /// The digests of the first member that was checked, and when.
    first: Option<(Time, NodeId, [u64; 2])>,
}

/// The time to converge: two full rounds of anti-entropy, and the longest suspicion timeout.
fn convergence_time(settings: &Settings) -> Duration {
    settings.repair * 2 * settings.nodes as u32 + settings.suspicion_range(settings.nodes).1
}

impl Oracle<Server> for Agreement {
    fn name(&self) -> &'static str {
        "agreement"
    }

    fn after_step(&mut self, _at: Time, node: NodeId, server: &Server) -> Result<(), String> {
        if server.own_status().is(Condition::Alive) {
            Ok(())
        } else {
            Err(format!("{node} is up and does not refute being {}", server.own_status()))
        }
    }

    fn rests_after(&self) -> Option<Duration> {
        Some(self.span)
    }

    fn at_rest(&mut self, at: Time, node: NodeId, server: &Server) -> Result<(), String> {
        let digests = [server.view().digest(), server.store().digest(1)];
        let first = self.first.filter(|(then, ..)| *then == at).unwrap_or((at, node, digests));
        self.first = Some(first);
        let (_, other, first) = first;
        if first[0] != digests[0] {
            return Err(format!("{other} and {node} do not agree on who is a member"));
        }
        if first[1] != digests[1] {
            return Err(format!("{other} and {node} do not have the same data"));
        }
        Ok(())
    }

    fn fork(&self) -> Option<Box<dyn Oracle<Server>>> {
        Some(Box::new(self.clone()))
    }
}
