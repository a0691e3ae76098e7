//! One run from plan to verdict: its folder, its entry in the registry, its journal, and in the end
//! its judgement. What happens between is the same [course](crate::course) and
//! [timetable](crate::timetable) in every [world](crate::world).

use std::path::Path;
use std::time::Duration;

use report::Results;
use testbed::{Guard, Registry};

use crate::error::RunError;
use crate::event::Event;
use crate::folder::Folder;
use crate::journal::Journal;
use crate::plan::{Plan, TestbedKind};
use crate::secrets::Redact;
use crate::stop::Stop;

/// What to run and where to put it.
pub struct Order<'a> {
    /// The plan.
    pub plan: Plan,
    /// Where run folders go.
    pub runs: &'a Path,
    /// The user wants to stop.
    pub stop: &'a Stop,
    /// The arguments that started it, for the record.
    pub command: Vec<String>,
}

/// Runs a plan and judges it. Everything that was started is stopped when this returns.
///
/// # Errors
/// If the run could not be carried out; a bad verdict is not an error.
pub fn conduct(order: Order<'_>, emit: &mut dyn FnMut(&Event)) -> Result<Results, RunError> {
    let registry = Registry::open()?;
    let swept = registry.sweep()?;
    let mut plan = order.plan;
    let _names = crate::plan::node_names(&*plan.system);
    let (folder, guard) = enter(&registry, order.runs, &plan)?;
    folder.write("plan.toml", plan.effective.as_bytes())?;
    let mut journal = Journal::open(&plan, folder, order.command, emit)?;
    for swept in swept {
        journal.note(format!("cleaned up after an earlier run: {swept}"))?;
    }
    let done = match plan.testbed {
        TestbedKind::Simulated => crate::simulated::carry_out(&mut plan, order.stop, &mut journal),
        TestbedKind::Virtual => crate::traced::carry_out(&mut plan, order.stop, &mut journal),
        // They have no sockets, so their messages are carried there too.
        _ if plan.system.speech().is_some() => crate::traced::carry_out(&mut plan, order.stop, &mut journal),
        _ => crate::real::carry_out(&mut plan, &guard, order.stop, &mut journal),
    };
    drop(guard);
    let folder = journal.folder().clone();
    let saved = journal.save(done.is_ok());
    folder.close();
    // What ended the run is told before what then went wrong in writing it down.
    let judged = done.and(saved).and_then(|()| {
        journal.phase("check")?;
        crate::judge::judge(&folder)
    });
    let results = judged.map_err(|error| error.redacted().with_salvage(&folder))?;
    if results.verdict == report::Verdict::Valid {
        journal.folder().remove_data();
    }
    let verdict = results.verdict.name().into();
    journal.tell(Event::Finished { verdict, exit_code: results.exit_code, folder: results.folder.clone() })?;
    Ok(results)
}

/// Makes the run folder and enters the run under its name. Another run of the same plan and seed
/// may have entered under that name in the same second, with its folder elsewhere; a second later
/// the name is another.
fn enter(registry: &Registry, runs: &Path, plan: &Plan) -> Result<(Folder, Guard), RunError> {
    loop {
        let folder = Folder::create(runs, &plan.name, plan.seed.0)?;
        match registry.register(&folder.id(), folder.path()) {
            Ok(guard) => return Ok((folder, guard)),
            Err(_) if registry.living()?.iter().any(|(run, ..)| *run == folder.id()) => {
                std::fs::remove_dir_all(folder.path())?;
                std::thread::sleep(Duration::from_secs(1));
            }
            Err(error) => return Err(error.into()),
        }
    }
}
