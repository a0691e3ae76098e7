//! Runs the scenarios of `scenarios.py` on two nodes, each in its own process, with faults at fixed
//! times. A scenario asserts what it observes.

#[path = "../harness/mod.rs"]
mod harness;

use std::path::Path;
use std::process::{Command, ExitCode};
use std::time::Duration;

use base::{Seed, Time};
use fault::LinkRule;
use tracer::{Exit, Options, Program, ProgramId, World, name};

#[derive(Clone, Copy)]
enum Fault {
    /// Sets the rule of the link from the server to the client.
    ReverseLink(LinkRule),
    BothLinks(LinkRule),
    CutPower,
    /// Starts a program on the server's node that listens nowhere.
    Boot,
}

const LOSSY: LinkRule = LinkRule { loss: 0.1, jitter: Duration::from_millis(3), ..LinkRule::CLEAR };

/// Each scenario with its faults, by the second at which they happen.
const SCENARIOS: &[(&str, &[(u64, Fault)])] = &[
    ("backpressure", &[]),
    ("backpressure_within_a_node", &[]),
    ("transfer", &[(0, Fault::BothLinks(LOSSY))]),
    ("one_way", &[(2, Fault::ReverseLink(LinkRule::CUT)), (5, Fault::ReverseLink(LinkRule::CLEAR))]),
    ("power_cut", &[(2, Fault::CutPower), (20, Fault::Boot)]),
    ("interrupted_connect", &[(0, Fault::BothLinks(LinkRule::CUT)), (5, Fault::BothLinks(LinkRule::CLEAR))]),
    ("full_backlog", &[]),
    ("closing", &[]),
    ("kernel_timers", &[]),
    ("addresses", &[]),
    ("shared_port", &[]),
    ("datagrams", &[]),
    ("unix_sockets", &[]),
];

fn main() -> ExitCode {
    if let Ok(chosen) = std::env::var("ASSIZE_SCENARIO") {
        let (scenario, faults) = SCENARIOS.iter().find(|(scenario, _)| *scenario == chosen).expect("it is listed");
        run(scenario, faults);
        return ExitCode::SUCCESS;
    }
    harness::run(&Vec::from_iter(SCENARIOS.iter().map(|(name, _)| *name)), None, |name| {
        let ended = Command::new(std::env::current_exe().expect("this test")).env("ASSIZE_SCENARIO", name).status();
        ended.is_ok_and(|status| status.success())
    })
}

fn run(scenario: &str, faults: &[(u64, Fault)]) {
    let temporary = tempfile::tempdir().expect("a folder");
    let folder = temporary.path();
    let millisecond = Duration::from_millis(1);
    let options = Options {
        seed: Seed(1),
        nodes: 2,
        folder: folder.to_path_buf(),
        latency: (millisecond, 2 * millisecond),
        sync: (millisecond, millisecond),
        shuffle: false,
        shortest_sleep: millisecond,
        power_cuts: false,
    };
    let mut world = World::new(options).expect("this machine allows virtual time");
    let programs = [0, 1].map(|node| start(&mut world, folder, node, scenario));
    for &(second, fault) in faults {
        advance(&mut world, second);
        match fault {
            Fault::ReverseLink(rule) => world.set_link(0, 1, rule),
            Fault::BothLinks(rule) => [0, 1].into_iter().for_each(|from| world.set_link(from, 1 - from, rule)),
            Fault::CutPower => _ = world.power_off(0),
            Fault::Boot => _ = start(&mut world, folder, 0, "idle"),
        }
    }
    advance(&mut world, 300);
    let output: String = world.take_log_lines().iter().map(|line| format!("{line:?}\n")).collect();
    let lost_power = faults.iter().any(|(_, fault)| matches!(fault, Fault::CutPower));
    let server = if lost_power { Exit::Signal(9) } else { Exit::Code(0) };
    assert_eq!(programs.map(|program| world.exit(program)), [Some(server), Some(Exit::Code(0))], "\n{output}");
    assert_eq!((world.nondeterminism(), world.unmodelled()), (None, Vec::new()));
}

fn start(world: &mut World, folder: &Path, node: usize, scenario: &str) -> ProgramId {
    let args = ["-Sc", include_str!("scenarios.py"), scenario].map(String::from).to_vec();
    let log = folder.join("nodes").join(name(node, 2)).join("log");
    let program = Program { program: "/usr/bin/python3".into(), args, env: Vec::new(), dir: "/".into(), log };
    world.start(node, &program).expect("Python starts")
}

fn advance(world: &mut World, second: u64) {
    let until = Time::ZERO + Duration::from_secs(second);
    while world.now() < until {
        world.run_until(until).expect("time passes");
        while world.take_event().is_some() {}
    }
}
