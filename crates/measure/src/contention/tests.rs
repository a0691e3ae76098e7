//! Ten seconds on two processors, with an objective of 100 ms for nine requests in ten.

use base::{NodeId, ProcessId};
use history::{Completion, NIL, Phase, Request};

use super::*;

const TIMEOUT: Duration = Duration::from_secs(2);

/// Seconds for each second of the run.
#[derive(Clone, Copy, Default)]
struct Machine {
    own: f64,
    others: f64,
    stolen: f64,
    wait: f64,
}

const QUIET: Machine = Machine { own: 0.2, others: 0.02, stolen: 0.0, wait: 0.01 };
const CROWDED: Machine = Machine { own: 0.1, others: 1.9, stolen: 0.0, wait: 0.7 };

fn contention(machine: Machine, processors: u32) -> Contention {
    let sample = |half_seconds: u64| {
        let total = |rate: f64| (rate * half_seconds as f64 * 0.5e9) as u64;
        ProcessorSample {
            at_ns: total(1.0),
            processors,
            busy_ns: total(machine.own + machine.others),
            stolen_ns: total(machine.stolen),
            own_ns: total(machine.own),
            wait_ns: total(machine.wait),
        }
    };
    Contention::from_samples(&Vec::from_iter((0..=40).map(sample)))
}

/// `answer` gives the milliseconds, or the error, for the second at which a request was due.
fn load(rate: u64, answer: impl Fn(f64) -> Result<f64, ErrorKind>) -> Vec<Operation> {
    let operation = |index: u64| {
        let due = Time(index * 1_000_000_000 / rate);
        let (done, completion) = match answer(due.seconds()) {
            Ok(millis) => (due + Duration::from_secs_f64(millis / 1e3), Completion::ok(NIL)),
            Err(error) => (Time::MAX, Completion::info(error)),
        };
        let process = ProcessId(index as u32);
        let request = Request::write(0, index + 1);
        Operation { process, node: NodeId(0), request, due, sent: due, done, completion, phase: Phase::Load }
    };
    (0..10 * rate).map(operation).collect()
}

fn explains(machine: Machine, operations: &[Operation]) -> bool {
    contention(machine, 2).explains_latency(operations.iter().copied(), 0.9, Duration::from_millis(100), TIMEOUT)
}

#[test]
fn a_server_that_waits_for_a_processor_is_not_slow() {
    let stretched = load(5, |_| Ok(160.0));
    assert!(explains(CROWDED, &stretched));
    assert!(explains(Machine { stolen: 1.2, own: 0.2, ..Machine::default() }, &stretched));
    assert!(!explains(QUIET, &stretched));
}

#[test]
fn a_few_requests_can_get_all_of_the_wait() {
    let tail = load(100, |at| Ok(if at % 0.5 < 0.07 { 120.0 } else { 2.0 }));
    assert!(explains(Machine { wait: 0.15, ..CROWDED }, &tail));
}

#[test]
fn a_server_that_sleeps_is_slow_on_a_crowded_machine_too() {
    assert!(!explains(Machine { wait: 0.15, ..CROWDED }, &load(20, |_| Ok(500.0))));
}

#[test]
fn a_queue_is_excused_only_if_the_stalls_can_have_built_it() {
    let growing = load(50, |at| Ok(20.0 + 200.0 * at));
    assert!(explains(Machine { wait: 0.2, ..CROWDED }, &growing));
    assert!(!explains(Machine { wait: 0.03, ..CROWDED }, &growing));
}

#[test]
fn a_system_that_uses_up_the_processors_is_to_blame() {
    let slow = load(50, |_| Ok(400.0));
    assert!(!explains(Machine { own: 1.7, others: 0.3, wait: 18.0, stolen: 0.0 }, &slow));
    // A container at its own limit waits although processors are idle.
    let throttled = contention(Machine { own: 0.5, others: 4.0, wait: 3.0, stolen: 0.0 }, 16);
    assert!(!throttled.explains_latency(slow, 0.9, Duration::from_millis(100), TIMEOUT));
}

#[test]
fn stalls_explain_timeouts_and_no_errors() {
    let failing = |error| load(10, move |at| if at % 1.0 < 0.25 { Err(error) } else { Ok(30.0) });
    assert!(explains(CROWDED, &failing(ErrorKind::Timeout)));
    assert!(!explains(Machine { wait: 0.05, ..CROWDED }, &failing(ErrorKind::Timeout)));
    assert!(!explains(CROWDED, &failing(ErrorKind::Other)));
}

#[test]
fn no_stall_excuses_a_limit_that_the_work_itself_exceeds() {
    let quick = load(5, |_| Ok(2.0));
    assert!(!contention(CROWDED, 2).explains_latency(quick, 0.9, Duration::from_micros(1), TIMEOUT));
}
