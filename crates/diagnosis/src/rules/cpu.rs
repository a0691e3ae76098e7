//! A node that lacks processor time. Its use alone does not show that: a starved process uses
//! little, and a program with many threads can use several processors and have room.

use base::escape::shell_word;

use super::causes::{self, Cause};
use super::{MIN_SHARE_OF_LATENCY, Suspect, remedies};
use crate::summary::{LoadSummary, NodeSummary, largest, ratio};
use crate::wording::{percent, quoted, show_amount, time};
use crate::{Bottleneck, BottleneckKind};

/// From this share of a limit on, queues grow quickly.
const FULL: f64 = 0.8;
/// Threads are looked at one after another, so a sample can miss the one that runs.
const ALWAYS: f64 = 0.85;
/// An interpreter with a global lock uses up to this many processors, with its system calls.
const ONE_PROCESSOR: f64 = 1.2;
/// So many threads that wait for a processor are a queue.
const MIN_WAITING: f64 = 0.5;
/// Outside work matters from this share of the machine.
const MIN_OUTSIDE_SHARE: f64 = 0.25;
/// A node competes with another if it uses this share of the other's CPU time.
const RIVAL_SHARE: f64 = 0.6;

enum CpuLimit {
    Allowance(f64),
    OneThread,
    OneProcess,
    SharedProcessors,
}

fn limit_of(node: &NodeSummary) -> Option<CpuLimit> {
    let is_always_runnable = node.runnable_share >= FULL && node.cpu + node.processor_wait >= 1.0;
    // Independent threads that add up to one processor are all idle for a third of the time.
    let takes_turns = node.runnable_share >= ALWAYS;
    match node.cpu_limit {
        Some(limit) if node.cpu >= FULL * limit => Some(CpuLimit::Allowance(limit)),
        // A quota holds in each period, so it stops a burst although the mean use is far below it.
        Some(limit) if node.throttled >= MIN_SHARE_OF_LATENCY => Some(CpuLimit::Allowance(limit)),
        _ if node.processor_wait >= MIN_WAITING && is_always_runnable => Some(CpuLimit::SharedProcessors),
        _ if node.busiest_thread >= FULL => Some(CpuLimit::OneThread),
        _ if takes_turns && (FULL..ONE_PROCESSOR).contains(&node.busiest_process) => Some(CpuLimit::OneProcess),
        _ if takes_turns && is_always_runnable && node.cpu < ONE_PROCESSOR => Some(CpuLimit::SharedProcessors),
        _ => None,
    }
}

pub(super) fn is_saturated(node: &NodeSummary) -> bool {
    limit_of(node).is_some()
}

pub(super) fn is_full(suspect: &Suspect<'_>) -> Option<Bottleneck> {
    let load = suspect.load;
    let node = suspect.node()?;
    let limit = limit_of(node)?;
    let is_starved = !matches!(limit, CpuLimit::Allowance(_)) && node.cpu < FULL;
    if !is_starved {
        return Some(describe(suspect, node, &limit));
    }
    let busiest = largest(&load.nodes, |node| node.cpu)?;
    let needed = busiest.cpu * ratio(load.clients.offered, load.clients.answered);
    if is_crowded(load) && needed < FULL {
        return Some(outside_work(load));
    }
    let has_rival = load.nodes.iter().any(|other| other.name != node.name && other.cpu >= RIVAL_SHARE * node.cpu);
    if is_machine_full(load) && has_rival {
        return Some(shared_machine(suspect, busiest));
    }
    Some(describe(suspect, node, &limit))
}

/// Requests that wait for a processor at many places, at none of them all the time.
pub(super) fn crowded_machine(suspect: &Suspect<'_>) -> Option<Bottleneck> {
    let load = suspect.load;
    let waiting: f64 = load.nodes.iter().map(|node| node.processor_wait).sum();
    if !is_machine_full(load) || waiting < (suspect.in_flight() / 2.0).min(1.0) {
        return None;
    }
    if is_crowded(load) {
        return Some(outside_work(load));
    }
    let busiest = largest(&load.nodes, |node| node.cpu)?;
    Some(Bottleneck { is_weak: true, ..shared_machine(suspect, busiest) })
}

fn shared_machine(suspect: &Suspect<'_>, busiest: &NodeSummary) -> Bottleneck {
    let mut found = describe(&suspect.other(&busiest.name), busiest, &CpuLimit::SharedProcessors);
    found.limit = format!("Requests wait for the machine's CPU, of which {} takes most.", quoted(&busiest.name));
    let together = suspect.load.nodes.iter().map(|node| node.cpu).sum();
    found.figures.insert(1, format!("all nodes together use {}", show_amount(together)));
    found
}

fn is_machine_full(load: &LoadSummary) -> bool {
    load.machine.busy > FULL * load.machine.processors
}

pub(super) fn is_crowded(load: &LoadSummary) -> bool {
    is_machine_full(load) && load.machine.outside >= MIN_OUTSIDE_SHARE * load.machine.processors
}

pub(super) fn outside_work(load: &LoadSummary) -> Bottleneck {
    Bottleneck {
        kind: BottleneckKind::Machine,
        limit: "Requests wait for the machine's processors, so these times are untrusted.".into(),
        cause: format!(
            "Work outside the run takes {} of them.",
            percent(load.machine.outside / load.machine.processors)
        ),
        figures: largest(&load.nodes, |node| node.processor_wait).map(waiting_threads).into_iter().collect(),
        ..Bottleneck::default()
    }
}

fn describe(suspect: &Suspect<'_>, node: &NodeSummary, limit: &CpuLimit) -> Bottleneck {
    let load = suspect.load;
    let (detail, remedy) = match *limit {
        CpuLimit::Allowance(limit) if limit < load.machine.processors || node.throttled >= MIN_SHARE_OF_LATENCY => {
            let group = node.throttled_parent.as_ref().map(|path| format!(" by the control group {}", quoted(path)));
            let detail =
                format!(", which is limited to {} processors{}", show_amount(limit), group.unwrap_or_default());
            (detail, Some(remedies::RAISE_QUOTA))
        }
        CpuLimit::OneThread if node.cpu < ONE_PROCESSOR => {
            (", where one thread is busy all the time".into(), Some(remedies::MORE_PROCESSES))
        }
        CpuLimit::OneProcess => {
            (", where a process uses one whole processor and no more".into(), Some(remedies::MORE_PROCESSES))
        }
        _ => (String::new(), None),
    };
    let is_quota = remedy == Some(remedies::RAISE_QUOTA);
    let mut cause = causes::of_cpu(suspect, node.cpu);
    cause.remedy = if is_quota { remedy } else { cause.remedy.or(remedy) };
    let limit = format!("Requests wait for the CPU of {}{detail}.", suspect.label());
    let mut found = computing(suspect, node, limit, cause);
    found.figures.push(waiting_threads(node));
    if node.throttled > 0.0 {
        found.figures.push(format!("the kernel throttles it for {} of the time", percent(node.throttled)));
    }
    if is_crowded(load) {
        found.is_weak = true;
        found.figures.push(format!("work outside the run uses {} processors", show_amount(load.machine.outside)));
    }
    found
}

/// A bottleneck with the node's use of the processors, and the command that profiles it.
pub(super) fn computing(suspect: &Suspect<'_>, node: &NodeSummary, limit: String, cause: Cause) -> Bottleneck {
    let usage = format!(
        "{} uses {} of {} processors, {} for each answer",
        suspect.label(),
        show_amount(node.cpu),
        suspect.load.machine.processors,
        time(node.cpu / suspect.load.clients.answered)
    );
    let has_own_name = !node.thread.is_empty() && node.program.split('/').next() != Some(&node.thread);
    let thread = has_own_name.then(|| format!("its busiest thread is {}", quoted(&node.thread)));
    let cause = if is_collector(&node.thread) {
        let sentence = format!("Its busiest thread collects garbage: {}.", quoted(&node.thread));
        Cause::without_call(sentence).with_remedy(remedies::LARGER_HEAP)
    } else {
        cause
    };
    let found = suspect.bottleneck(BottleneckKind::Cpu, limit, cause);
    Bottleneck { figures: [usage].into_iter().chain(thread).collect(), profiler: profiler(&node.program), ..found }
}

/// By the names that HotSpot and .NET give those threads.
fn is_collector(thread: &str) -> bool {
    ["GC Thread", "G1 Conc", "ZWorker", "Shenandoah", ".NET Server GC"].iter().any(|name| thread.starts_with(name))
}

fn waiting_threads(node: &NodeSummary) -> String {
    format!("{} threads of {} wait for a processor", show_amount(node.processor_wait), quoted(&node.name))
}

/// `program` is the name of a process, and after a slash that of its executable.
fn profiler(program: &str) -> Option<String> {
    let (process, executable) = program.rsplit_once('/')?;
    let process = shell_word(process);
    let newest = format!("\"$(pgrep -nx -- {process})\"");
    Some(match executable.trim_end_matches(|letter: char| !letter.is_alphabetic()) {
        "python" => format!("py-spy top --pid {newest}"),
        "java" => format!("jcmd {newest} JFR.start duration=10s filename=profile.jfr"),
        "ruby" => format!("rbspy record --pid {newest}"),
        _ => format!("perf top -g -p \"$(pgrep -d, -x -- {process})\""),
    })
}
