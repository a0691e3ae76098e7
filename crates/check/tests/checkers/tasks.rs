//! Compares the check with brute force, which tries every moment at which a task can have been done.

use std::collections::BTreeSet;
use std::time::Duration;

use base::{Rng, Seed, Time};
use check::tasks::{Task, TaskStatus};
use history::event::Events;
use history::import::{self, Format};

/// When the final reads begin. All other operations have ended by then.
const END: u64 = 40;
const KEYS: u64 = 2;

struct DrawnTask {
    key: u64,
    outcome: &'static str,
    answered: u64,
    done_at: Vec<u64>,
}

struct DrawnRead {
    key: u64,
    start: u64,
    end: u64,
    listed: Vec<usize>,
}

fn draw_task(rng: &mut Rng) -> DrawnTask {
    DrawnTask {
        key: rng.below(KEYS),
        outcome: ["ok", "ok", "info", "fail"][rng.below(4) as usize],
        answered: rng.within(2..=15),
        done_at: (0..rng.below(3)).map(|_| rng.within(1..=END)).collect(),
    }
}

fn draw_read(rng: &mut Rng, tasks: &[DrawnTask], key: u64, start: u64) -> DrawnRead {
    let end = start + rng.within(1..=8);
    let moment = rng.within(start..=end);
    let mut listed = Vec::new();
    for (id, task) in tasks.iter().enumerate().filter(|(_, task)| task.key == key) {
        listed.extend(task.done_at.iter().filter(|done| **done <= moment).map(|_| id));
    }
    rng.shuffle(&mut listed);
    DrawnRead { key, start, end, listed }
}

fn draw_reads(rng: &mut Rng, tasks: &[DrawnTask]) -> Vec<DrawnRead> {
    let mut reads = Vec::new();
    for key in 0..KEYS {
        let mut starts = BTreeSet::from_iter((0..rng.below(6)).map(|_| rng.within(1..=30)));
        starts.extend(rng.chance(0.8).then_some(END));
        reads.extend(starts.into_iter().map(|start| draw_read(rng, tasks, key, start)));
    }
    reads
}

fn events(tasks: &[DrawnTask], reads: &[DrawnRead]) -> Events {
    let mut lines = Vec::new();
    for (id, DrawnTask { key, outcome, answered, .. }) in tasks.iter().enumerate() {
        let fields = format!(r#""process":{id},"f":"add","key":{key},"value":{id}"#);
        lines.push((1, "invoke", fields.clone()));
        lines.push((*answered, *outcome, fields));
    }
    for (process, DrawnRead { key, start, end, listed }) in (tasks.len()..).zip(reads) {
        let phase = if *start == END { "final" } else { "load" };
        let fields = format!(r#""process":{process},"f":"read","key":{key},"phase":"{phase}""#);
        lines.push((*start, "invoke", format!(r#"{fields},"value":null"#)));
        lines.push((*end, "ok", format!(r#"{fields},"value":{listed:?}"#)));
    }
    lines.sort();
    let lines = lines.iter().map(|(time, kind, fields)| format!("{{\"type\":\"{kind}\",\"time\":{time},{fields}}}\n"));
    import::read(String::from_iter(lines).as_bytes(), Format::JepsenJson).expect("a history")
}

fn status_by_brute_force(id: usize, deadline: u64, reads: &[&DrawnRead]) -> TaskStatus {
    let explains = |done: u64, read: &DrawnRead| {
        (read.start..=read.end).any(|moment| (done <= moment) == read.listed.contains(&id))
    };
    let possible = Vec::from_iter((0..2 * END).filter(|done| reads.iter().all(|read| explains(*done, read))));
    if possible.iter().all(|done| *done > END) {
        TaskStatus::Lost
    } else if possible.iter().all(|done| *done > deadline) {
        TaskStatus::Late
    } else if possible.iter().all(|done| *done <= deadline) {
        TaskStatus::OnTime
    } else {
        TaskStatus::Undecided
    }
}

#[test]
fn the_check_agrees_with_brute_force() {
    let mut reached = BTreeSet::new();
    for seed in 0..3_000 {
        let rng = &mut Seed(seed).rng();
        let drawn = Vec::from_iter((0..5).map(|_| draw_task(rng)));
        let reads = draw_reads(rng, &drawn);
        let healed = rng.below(15);
        let within = rng.within(1..=15);
        let tasks = Task::all_from_events(&events(&drawn, &reads), Time(healed), Duration::from_nanos(within));
        assert_eq!(tasks.len(), drawn.len());
        for task in tasks {
            let id = task.id as usize;
            let reads = Vec::from_iter(reads.iter().filter(|read| read.key == drawn[id].key));
            let status = match drawn[id].outcome {
                "ok" => status_by_brute_force(id, drawn[id].answered.max(healed) + within, &reads),
                _ => TaskStatus::NotAccepted,
            };
            let is_repeated = reads.iter().any(|read| read.listed.iter().filter(|it| **it == id).count() > 1);
            assert_eq!((task.status(), task.times_done > 1), (status, is_repeated), "seed {seed}, task {id}");
            reached.insert((status, is_repeated));
        }
    }
    assert_eq!(reached.len(), 9, "each status occurs, and each but `Lost` also with a repeat: {reached:?}");
}

#[test]
fn a_result_that_vanishes_is_lost_unless_it_comes_back() {
    let status = |lists: [&[usize]; 3]| {
        let task = DrawnTask { key: 0, outcome: "ok", answered: 2, done_at: Vec::new() };
        let read =
            |(start, listed): (u64, &[usize])| DrawnRead { key: 0, start, end: start + 1, listed: listed.into() };
        let reads = Vec::from_iter([5, 20, END].into_iter().zip(lists).map(read));
        Task::all_from_events(&events(&[task], &reads), Time::ZERO, Duration::from_nanos(10))[0].status()
    };
    assert_eq!(status([&[0], &[0], &[]]), TaskStatus::Lost);
    assert_eq!(status([&[0], &[], &[0]]), TaskStatus::OnTime);
}
