//! `assize clean`: undoes what killed runs have left, runs their pending heals, empties the cache of
//! saved first starts, and removes old runs.

use std::io;
use std::path::Path;

use local_backend::PendingHeal;
use terminal::exit::{CliResult, Exit};

pub fn command(keep: Option<usize>, images: bool, runs: &Path) -> CliResult {
    if keep.is_some() && !runs.is_dir() {
        let hint = "name the folder of the runs with `--runs`";
        return Err(Exit::NoInput.error(format!("there is no folder `{}`; {hint}", runs.display())));
    }
    let healed: Vec<bool> = PendingHeal::abandoned().into_iter().map(heal).collect();
    let swept = testbed::Registry::open().and_then(|registry| registry.sweep());
    if keep.is_some_and(|keep| !prune(runs, keep, |_| false)) {
        return Ok(Exit::Unavailable);
    }
    let swept = swept.map_err(|error| Exit::Unavailable.error(error))?;
    if images {
        let (unpacked, built) = virtual_backend::clean_images().map_err(|error| Exit::Unavailable.error(error))?;
        println!("images removed: {unpacked} from the cache, {built} from the engine");
    }
    let saved_starts = runner::SnapshotCache::of_user().map_or(Ok(0), |cache| cache.empty());
    let saved_starts = saved_starts.map_err(|error| Exit::Unavailable.error(error))?;
    if saved_starts > 0 {
        println!("saved first starts removed: {saved_starts}");
    }
    if swept.is_empty() && healed.is_empty() {
        println!(
            "{}",
            if keep.is_some() || images || saved_starts > 0 {
                "nothing else to clean up"
            } else {
                "nothing to clean up"
            }
        );
    }
    swept.iter().for_each(|swept| println!("{swept}"));
    let is_clean = swept.iter().all(|swept| swept.left.is_empty()) && !healed.contains(&false);
    Ok(if is_clean { Exit::Success } else { Exit::Unavailable })
}

/// Removes old runs for `--keep`, and names each. Returns whether all could be removed.
pub fn prune(runs: &Path, keep: usize, is_in_use: impl Fn(u64) -> bool) -> bool {
    let results = runner::prune::prune(runs, keep, is_in_use);
    for result in &results {
        match result {
            Ok(folder) => eprintln!("removed {}", folder.display()),
            Err(error) => eprintln!("warning: cannot remove {error}"),
        }
    }
    results.iter().all(Result::is_ok)
}

/// Shows a heal and runs it. Returns whether it succeeded.
fn heal(pending: io::Result<PendingHeal>) -> bool {
    let Ok(pending) = pending.inspect_err(|error| eprintln!("error: cannot read the pending heal {error}")) else {
        return false;
    };
    println!("{}", describe(&pending));
    let healed = pending.heal();
    match &healed {
        Ok(()) => println!("  healed"),
        Err(failure) => eprintln!("error: {failure}\nif you heal it by hand, remove `{}`", pending.path().display()),
    }
    healed.is_ok()
}

/// Warns of the heals that killed runs have left pending, without running them.
pub fn warn_of_pending_heals() {
    for pending in PendingHeal::abandoned().iter().flatten() {
        eprintln!("warning: {}\n  `assize clean` runs it", describe(pending));
    }
}

fn describe(pending: &PendingHeal) -> String {
    let heal = &pending.command;
    let run = heal.run.display();
    let folder = heal.folder.display();
    format!("the run `{run}` has not healed {}\n  in `{folder}`: {}", heal.fault, heal.heal)
}
