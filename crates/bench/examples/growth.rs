//! Measures the checkers' CPU time per operation on histories of 10 000 to ten million operations.
//! Prints a table and draws a chart.
//!
//! `growth FILE.svg [largest]`: ten million transactions need 8 GB.

use bench::{LargeObject, LargeRegister, LargeTxn, ObjectKind, Usage};
use check::txn::{check_transactions, register, weak};
use check::{LINEARIZABLE, Object, Options, check, check_object};
use draw::{Axis, Chart, Svg};

/// A line of the picture: nanoseconds of CPU time per operation, by number of operations.
struct Line {
    name: &'static str,
    points: Vec<(u64, f64)>,
}

fn main() -> std::io::Result<()> {
    let mut arguments = std::env::args().skip(1);
    let file = arguments.next().unwrap_or_else(|| "growth.svg".to_string());
    let largest = arguments.next().and_then(|size| size.parse().ok()).unwrap_or(10_000_000);
    let sizes: Vec<u64> =
        [10_000, 100_000, 1_000_000, 10_000_000].into_iter().filter(|size| *size <= largest).collect();
    type Cost = fn(u64) -> f64;
    let costs: [(&str, Cost); 7] = [
        ("register", |n| registers(LargeRegister { operations: n, ..LargeRegister::REGISTER })),
        ("kv, 1000 keys", |n| {
            registers(LargeRegister { operations: n, keys: 1000, processes: 50, ..LargeRegister::REGISTER })
        }),
        ("cas, 30 %", |n| registers(LargeRegister { operations: n, cas: 0.3, ..LargeRegister::REGISTER })),
        ("queue", queue),
        ("list-append, strict serializable", |n| every_level(LargeTxn { transactions: n, ..LargeTxn::LISTS })),
        ("rw-register, causal", causal),
        ("rw-register, blind, every level", |n| every_level(LargeTxn { transactions: n, ..LargeTxn::REGISTERS })),
    ];
    println!(
        "| ns per operation or transaction | {} |",
        sizes.iter().map(u64::to_string).collect::<Vec<_>>().join(" | ")
    );
    println!("| --- |{}", " ---: |".repeat(sizes.len()));
    let mut lines = Vec::new();
    for (name, cost) in costs {
        let points: Vec<(u64, f64)> = sizes.iter().map(|&n| (n, cost(n))).collect();
        println!("| {name} | {} |", points.iter().map(|(_, ns)| format!("{ns:.0}")).collect::<Vec<_>>().join(" | "));
        lines.push(Line { name, points });
    }
    std::fs::write(file, picture(&lines))
}

fn cost(operations: u64, work: impl FnMut()) -> f64 {
    let times = if operations > 2_000_000 { 2 } else { 5 };
    Usage::least(times, work).cpu * 1e9 / operations as f64
}

fn registers(large: LargeRegister) -> f64 {
    let history = large.history();
    cost(large.operations, || assert_eq!(check(&history, &LINEARIZABLE, &Options::default()).verdict.name(), "valid"))
}

fn queue(operations: u64) -> f64 {
    let history = LargeObject { operations, ..LargeObject::million(ObjectKind::Queue) }.history();
    let object = Object::find("fifo-queue").expect("the object is in the registry");
    cost(operations, || assert_eq!(check_object(&history, object, &Options::default()).verdict.name(), "valid"))
}

fn every_level(large: LargeTxn) -> f64 {
    let history = large.history();
    cost(large.transactions, || assert!(check_transactions(&history).order.is_some()))
}

fn causal(transactions: u64) -> f64 {
    let history = LargeTxn { transactions, ..LargeTxn::REGISTERS }.history();
    cost(transactions, || {
        let (_, reads) = register::reads(&history);
        assert!(weak::violation(&reads, weak::Weak::Causal, &[]).is_none());
    })
}

/// Both axes are logarithmic, so a cost that is linear in the history is a level line.
fn picture(lines: &[Line]) -> String {
    let sizes = [(1e4, "10 000"), (1e5, "100 000"), (1e6, "1 million"), (1e7, "10 million")];
    let x = sizes.into_iter().fold(Axis::log(1e4, 1e7), |axis, (size, label)| axis.with_tick(size, label));
    let costs = [10.0, 20.0, 50.0, 100.0, 200.0, 500.0, 1000.0, 2000.0, 5000.0];
    let y = costs.into_iter().fold(Axis::log(10.0, 5000.0), |axis, ns| axis.with_tick(ns, &format!("{ns} ns")));
    let mut chart = Chart::new(x, y, Some((440.0, 320.0)));
    // The legend lists the lines in the order in which they end, from the top.
    let mut lines: Vec<(usize, &Line)> = lines.iter().enumerate().collect();
    lines.sort_by_key(|(_, line)| std::cmp::Reverse(line.points.last().map(|point| point.1 as u64)));
    for (index, line) in lines {
        let points: Vec<_> = line.points.iter().map(|&(size, ns)| (size as f64, ns)).collect();
        chart.line(&format!("line series{index}"), &points);
        chart.legend(&format!("series{index}"), line.name);
    }
    let mut svg = Svg::default();
    svg.group("", (70.0, 20.0), &chart.into_svg());
    svg.to_file((780.0, 380.0), "CPU time per operation, by size of the history", "")
}
