//! Decides by the definitions, on every interleaving and every fault. It shares no code with the judge.

use std::collections::BTreeSet;

use super::application::{Application, State, Statement, World};
use crate::engine::trials::faults::FailureModel;

/// What the engine must find, and what it may.
#[derive(Debug, Default)]
pub struct Bugs {
    /// One request waits before a statement while the other runs, or a call that commits has a fault.
    pub is_within_reach: bool,
    pub exists: bool,
}

/// What is known about an application, as in the rules of a test.
#[derive(Clone, Copy, Debug, Default)]
pub struct Knowledge {
    pub shown_tables: [bool; 2],
    pub may_stay_refused: bool,
}

pub fn in_turn<'a>(application: &'a Application, order: &[usize]) -> World<'a> {
    let mut world = World::new(application, 0);
    for &handler in order {
        let number = world.begin(handler);
        run(&mut world, number);
    }
    world
}

pub fn of_race(application: &Application) -> Bugs {
    let mut start = World::new(application, 0);
    let numbers = [start.begin(0), start.begin(1)];
    let mut bugs = Bugs::default();
    for held in numbers {
        let mut before = start.clone();
        while before.next_statement(held).is_some() {
            let mut world = before.clone();
            [1 - held, held, 1 - held].into_iter().for_each(|number| run(&mut world, number));
            bugs.is_within_reach |= is_illegal_race(application, &world);
            before.step(held);
        }
    }
    let mut open = vec![start];
    while let Some(world) = open.pop() {
        let ready = Vec::from_iter(numbers.into_iter().filter(|number| world.next_statement(*number).is_some()));
        bugs.exists |= ready.is_empty() && is_illegal_race(application, &world);
        for number in ready {
            let mut next = world.clone();
            next.step(number);
            open.push(next);
        }
    }
    bugs
}

pub fn of_faults(application: &Application, knowledge: Knowledge) -> Bugs {
    let mut bugs = Bugs::default();
    let mut before = World::new(application, 0);
    let number = before.begin(0);
    while let Some(statement) = before.next_statement(number) {
        for effect in FailureModel::EFFECTS {
            let mut world = before.clone();
            world.step_with_fault(number, effect);
            let is_illegal = is_illegal_after_fault(application, world, knowledge);
            let commits = matches!(statement, Statement::Commit | Statement::Charge | Statement::ChargeWithKey);
            bugs.is_within_reach |= is_illegal && commits;
            bugs.exists |= is_illegal;
        }
        before.step(number);
    }
    bugs
}

/// Until it ends, or waits for the lock.
fn run(world: &mut World<'_>, number: usize) {
    while world.next_statement(number).is_some() {
        world.step(number);
    }
}

fn is_acknowledged(world: &World<'_>, number: usize) -> bool {
    world.requests[number].status == Some(200)
}

fn has_further_charge(trial: &World<'_>, legal: &[World<'_>]) -> bool {
    let charges = |world: &World<'_>| BTreeSet::from_iter(&world.charges).len();
    let most = legal.iter().map(charges).max().unwrap_or(0);
    most > 0 && charges(trial) > most
}

fn is_illegal_race(application: &Application, trial: &World<'_>) -> bool {
    let orders: [&[usize]; 5] = [&[0, 1], &[1, 0], &[0], &[1], &[]];
    let has_all_acknowledged = |order: &&[usize]| (0..2).all(|it| order.contains(&it) || !is_acknowledged(trial, it));
    let legal = Vec::from_iter(orders.into_iter().filter(has_all_acknowledged).map(|it| in_turn(application, it)));
    // An error status is a refusal, whatever the request has committed before it.
    let refuses_second = |first: usize| !is_acknowledged(&legal[first], 1);
    let is_somebody_misled = legal[0].state != legal[1].state || application.hands_out_tokens;
    let both_pass = is_acknowledged(trial, 0) && is_acknowledged(trial, 1) && refuses_second(0) && refuses_second(1);
    legal.iter().all(|run| run.state != trial.state)
        || has_further_charge(trial, &legal)
        || (both_pass && is_somebody_misled)
}

fn is_illegal_after_fault(application: &Application, mut trial: World<'_>, knowledge: Knowledge) -> bool {
    let [never, once, twice] = [0, 1, 2].map(|count| in_turn(application, &vec![0; count]));
    if is_acknowledged(&trial, 0) || trial.state == once.state {
        return trial.state != once.state;
    }
    for _attempt in 0..3 {
        let retry = trial.begin(0);
        run(&mut trial, retry);
        if is_acknowledged(&trial, retry) || trial.state == once.state {
            break;
        }
    }
    if knowledge.may_stay_refused && trial.state == never.state && trial.state != once.state {
        return false;
    }
    let is_leftover = |table: usize| {
        let has_shown_copies = knowledge.shown_tables[table] && once.state.rows[table] > 0;
        trial.state.rows[table] > once.state.rows[table] && !has_shown_copies
    };
    let is_like = |State { stock, rows }: &State| {
        *stock == trial.state.stock && (0..2).all(|table| rows[table] == trial.state.rows[table] || is_leftover(table))
    };
    let legal = [once.clone(), twice];
    !legal.iter().any(|run| is_like(&run.state)) || has_further_charge(&trial, &legal)
}
