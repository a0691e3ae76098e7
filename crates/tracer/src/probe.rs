//! Checks whether this machine allows tracing in virtual time, by running a trivial program that
//! way.

use std::io;
use std::path::Path;
use std::time::Duration;

use base::{Seed, Time};

use crate::{Exit, Options, Program, World};

/// Creates a one-node world in `folder` and runs a program in it. Like [`World::new`], this affects
/// the whole calling process.
///
/// # Errors
/// The step that failed; [`setup_hint`](crate::setup_hint) explains it.
pub fn try_world(folder: &Path) -> io::Result<()> {
    crate::check_machine()?;
    let span = (Duration::from_millis(1), Duration::from_millis(1));
    let options = Options {
        seed: Seed(1),
        nodes: 1,
        folder: folder.to_path_buf(),
        latency: span,
        sync: span,
        shuffle: false,
        shortest_sleep: span.0,
        power_cuts: false,
    };
    let mut world = World::new(options)?;
    let program = Program {
        program: "/bin/sh".into(),
        args: vec!["-c".into(), "exit 0".into()],
        env: Vec::new(),
        dir: "/".into(),
        log: folder.join("log"),
    };
    let running = world.start(0, &program)?;
    let end = Time(10_000_000_000);
    while world.exit(running).is_none() && world.now() < end {
        world.run_until(end)?;
        while world.take_event().is_some() {}
    }
    match world.exit(running) {
        Some(Exit::Code(0)) => Ok(()),
        Some(exit) => Err(io::Error::other(format!("a shell that should do nothing ended with {exit:?}"))),
        None => Err(io::Error::other("a shell that should do nothing did not end")),
    }
}
