use base::Seed;

use super::*;
use crate::ids::{NodeIndex, ThreadId};
use crate::process::Processes;
use crate::time::{MILLISECOND, NEVER};

const A: ThreadId = ThreadId(0);
const B: ThreadId = ThreadId(1);
const C: ThreadId = ThreadId(2);

/// `A` and `B` are on the first node, and `C` is on the second.
fn three_threads(shuffles: bool) -> Scheduler {
    let mut scheduler = Scheduler::new(2, shuffles);
    scheduler.add(A, NodeIndex(0));
    scheduler.add(B, NodeIndex(0));
    scheduler.add(C, NodeIndex(1));
    scheduler
}

fn pick_all(scheduler: &mut Scheduler) -> Vec<ThreadId> {
    let mut rng = Seed(1).rng();
    std::iter::from_fn(|| scheduler.pick(&mut rng)).collect()
}

#[test]
fn the_threads_of_a_paused_node_run_when_it_is_resumed_unless_they_have_ended() {
    let mut scheduler = three_threads(false);
    scheduler.set_paused(NodeIndex(0), true);
    assert_eq!(pick_all(&mut scheduler), [C]);
    scheduler.remove(A);
    scheduler.set_paused(NodeIndex(0), false);
    assert_eq!(pick_all(&mut scheduler), [B]);
}

#[test]
fn waits_time_out_in_the_order_of_their_deadlines() {
    let mut scheduler = three_threads(false);
    for (thread, due) in pick_all(&mut scheduler).into_iter().zip([20, 30, 10]) {
        scheduler.block(thread, WakeOn::Timeout, due);
    }
    scheduler.wake_due(20, &Processes::new(2));
    assert_eq!(pick_all(&mut scheduler), [C, A]);
    assert_eq!(scheduler.next_due(), 30);
    scheduler.interrupt_wait(B);
    assert_eq!(scheduler.next_due(), NEVER);
}

#[test]
fn only_later_activity_on_its_own_node_wakes_a_thread() {
    let mut scheduler = three_threads(false);
    pick_all(&mut scheduler);
    scheduler.block(A, WakeOn::Activity, NEVER);
    scheduler.block(C, WakeOn::Activity, NEVER);
    scheduler.activity.note(NodeIndex(0));
    scheduler.block(B, WakeOn::Activity, NEVER);
    scheduler.poll_blocked();
    assert_eq!(pick_all(&mut scheduler), [A]);
}

#[test]
fn a_thread_with_a_signal_runs_next_under_every_seed() {
    for seed in 0..50 {
        let mut scheduler = three_threads(true);
        scheduler.run_next(C);
        assert_eq!(scheduler.pick(&mut Seed(seed).rng()), Some(C));
    }
}

#[test]
fn a_spinning_thread_pauses_for_longer_and_longer_until_it_makes_progress() {
    let mut task = Task::new(NodeIndex(0));
    let pauses: Vec<i64> = (0..60).filter_map(|_| task.count_call(CallProgress::Idle)).collect();
    assert_eq!(pauses, [128, 64, 32, 16, 8, 4, 2, 1, 1, 1].map(|divisor| MILLISECOND / divisor));
    assert_eq!(task.count_call(CallProgress::Made), None);
    assert_eq!(task.count_call(CallProgress::Idle), None);
}

#[test]
fn a_loop_of_harmless_calls_spins_but_a_scan_does_not() {
    let last_pauses = |subjects: u64| {
        let mut task = Task::new(NodeIndex(0));
        let mut pass = |number: u64| {
            let fingerprint = task.needs_fingerprints().then_some(number % subjects);
            [CallProgress::Harmless(fingerprint), CallProgress::Idle].map(|progress| task.count_call(progress))
        };
        (0..5_000).fold([None; 2], |_, number| pass(number))
    };
    assert_eq!(last_pauses(3), [Some(MILLISECOND / 10), Some(MILLISECOND)]);
    assert_eq!(last_pauses(u64::MAX), [None; 2]);
}
