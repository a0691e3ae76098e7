use base::Seed;
use fault::MachineRule;

use super::timers::{Notification, Timer, TimerId, TimerSetting, Timers};
use super::*;
use crate::data::ProgramId;
use crate::ids::{NodeIndex, OwnTid, Pid};

const NODE: NodeIndex = NodeIndex(0);

/// Programs see their process ids in the opposite order.
fn start_alarm(timers: &mut Timers, clock: &Clock, pid: i32, setting: TimerSetting) -> TimerId {
    let id = TimerId::Alarm { process: Pid(pid) };
    timers.insert(id, Timer::new(ProgramId(0), NODE, OwnTid(100 - pid), ClockKind::Monotonic, Notification::None));
    timers.set(id, setting, false, clock);
    id
}

/// The timers that fire now.
fn fire(timers: &mut Timers, clock: &Clock) -> Vec<(TimerId, u64)> {
    let mut fired = Vec::new();
    timers.fire(clock, |id, _, expirations| {
        fired.push((id, expirations));
        true
    });
    fired
}

#[test]
fn under_any_skew_a_deadline_is_due_when_the_clock_reaches_it() {
    let mut rng = Seed(1).rng();
    let mut clock = Clock::new(1).unwrap();
    for _ in 0..1000 {
        let before = clock.monotonic(NODE, clock.now());
        let mut rule = MachineRule::CLEAR;
        rule.drift_ppm = rng.below(1_000_000) as i32 - 500_000;
        rule.ahead_ns = rng.below(SECOND as u64) as i64;
        clock.set_rule(NODE, rule);
        assert_eq!(clock.monotonic(NODE, clock.now()), before, "the monotonic clock does not jump");

        let deadline = clock.after(NODE, rng.below(SECOND as u64) as i64);
        clock.set(clock.due(NODE, deadline));
        assert!((0..5).contains(&clock.overdue(NODE, deadline)), "{rule:?}");
    }
}

#[test]
fn a_periodic_timer_counts_missed_expirations_and_keeps_its_phase() {
    let mut clock = Clock::new(1).unwrap();
    let mut timers = Timers::default();
    let id = start_alarm(&mut timers, &clock, 1, TimerSetting { interval: SECOND, value: SECOND });
    assert_eq!(fire(&mut timers, &clock), []);
    clock.set(MONOTONIC_START + 3_200 * MILLISECOND);
    assert_eq!(fire(&mut timers, &clock), [(id, 3)]);
    assert_eq!(timers.get(id).unwrap().setting(&clock).value, 800 * MILLISECOND);
}

#[test]
fn simultaneous_timers_of_live_processes_fire_in_the_order_of_their_own_ids() {
    let mut clock = Clock::new(1).unwrap();
    let mut timers = Timers::default();
    let once = TimerSetting { interval: 0, value: SECOND };
    let [first, _, third] = [1, 2, 3].map(|pid| start_alarm(&mut timers, &clock, pid, once));
    timers.forget_process(Pid(2));
    clock.set(MONOTONIC_START + SECOND);
    assert_eq!(fire(&mut timers, &clock), [(third, 1), (first, 1)]);
}

#[test]
fn a_thread_that_always_repeats_its_reads_loses_little_time() {
    let mut budget = RepeatBudget::default();
    let mut spent = 0;
    for now in (0..=10_000).map(|step| step * MILLISECOND) {
        let mut counter = budget.counter(now);
        counter.spent_ns = counter.credit_ns;
        spent += counter.spent_ns;
        assert_eq!(budget.charge(counter, now), None);
    }
    assert_eq!(spent, 2 * MILLISECOND, "its first credit, and what it has earned in ten seconds");
}
