//! A list of small scopes of increasing size that expose many bugs. They suit any protocol that
//! implements registers.

use base::NodeId;
use history::Request;
use proto::Target;

use super::cluster::Cluster;
use super::model::{Limits, Report};
use super::scope::{Disk, Scope};
use super::search::search;

/// Scopes of three servers: first without timers, then with.
pub fn preset_scopes() -> Vec<(&'static str, Scope)> {
    let at = |request, node| (request, Target::Only(NodeId(node)));
    let one = at(Request::write(0, 1), 0);
    let two = at(Request::write(0, 2), 1);
    let read = |node| at(Request::read(0), node);
    let small = |clients| Scope { in_flight: Some(2), ..Scope::new(3, clients) };
    let rivals = small(vec![vec![one], vec![two]]);
    let readers = small(vec![vec![one], vec![read(1), read(2)]]);
    let crash = Scope { crashes: 1, disk: Disk::Later, ..small(vec![vec![one], vec![read(1)]]) };
    let timed = |scope: &Scope, timeouts| Scope { timeouts: Some(timeouts), ..scope.clone() };
    vec![
        ("rivals", rivals.clone()),
        ("readers", readers.clone()),
        ("crash", crash.clone()),
        ("rivals, two timers", timed(&rivals, 2)),
        ("readers, two timers", timed(&readers, 2)),
        ("crash, two timers", timed(&crash, 2)),
    ]
}

/// Searches each of the [`preset_scopes`] in turn within `limits`, until a property is violated.
/// Returns that scope and the total number of states, or `None` if nothing was found.
///
/// # Errors
///
/// If `make` fails.
pub fn search_presets(
    make: impl Fn(Scope) -> Result<Cluster, String>,
    limits: &Limits,
) -> Result<Option<(&'static str, Report)>, String> {
    for (name, scope) in preset_scopes() {
        let report = search(&make(scope)?, limits);
        if report.counterexample.is_some() {
            return Ok(Some((name, report)));
        }
    }
    Ok(None)
}
