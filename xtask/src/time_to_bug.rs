//! `cargo xtask time-to-bug`: the CPU time that the searches of one or two binaries need to find known bugs.
//!
//! Each core takes one bug and seed at a time, and searches with each binary in turn. Results are
//! stored by the content of the binary, so the command resumes, and a baseline is measured once.

mod bugs;
mod search;
mod table;

use std::hash::{DefaultHasher, Hasher};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};

use rustix::thread::{CpuSet, sched_getaffinity, sched_setaffinity};

use self::bugs::KnownBug;
use self::search::SearchCost;
use self::table::BugCosts;
use crate::{error_at, root};

const SEEDS: [u64; 3] = [1, 1001, 2001];

struct Binary {
    path: PathBuf,
    /// The folder of its results.
    results: PathBuf,
}

pub fn run(arguments: &[String]) -> Result<(), String> {
    let binary_count = arguments.iter().take_while(|argument| Path::new(argument).is_file()).count();
    let (paths, names) = arguments.split_at(binary_count);
    if !matches!(binary_count, 1 | 2) {
        return Err("name a binary of assize, or two with the older first".into());
    }
    let binaries = paths.iter().map(|path| Binary::open(Path::new(path))).collect::<Result<Vec<_>, _>>()?;
    let (seeds, names) = match names {
        [option, names @ ..] if option == "--one-seed" => (&SEEDS[..1], names),
        _ => (&SEEDS[..], names),
    };
    let bugs = bugs::choose(names)?;
    bugs::install(&bugs, &binaries[0].path)?;
    measure_all(&bugs, seeds, &binaries)?;
    if let [old, new] = &binaries[..] {
        let costs = bugs.iter().map(|bug| BugCosts { bug, old: old.costs(bug, seeds), new: new.costs(bug, seeds) });
        print!("{}", table::render_comparison(&Vec::from_iter(costs)));
    } else {
        print!("{}", table::render_seeds(bugs.iter().map(|bug| (bug, binaries[0].costs(bug, seeds)))));
    }
    Ok(())
}

fn folder() -> PathBuf {
    root().join("target/time-to-bug")
}

fn measure_all(bugs: &[KnownBug], seeds: &[u64], binaries: &[Binary]) -> Result<(), String> {
    let jobs = Vec::from_iter(bugs.iter().flat_map(|bug| seeds.iter().map(move |seed| (bug, *seed))));
    let next = AtomicUsize::new(0);
    let work = |core: usize| {
        let mut only = CpuSet::new();
        only.set(core);
        sched_setaffinity(None, &only).map_err(|error| error.to_string())?;
        while let Some((bug, seed)) = jobs.get(next.fetch_add(1, Ordering::Relaxed)) {
            binaries.iter().try_for_each(|binary| binary.measure(bug, *seed, core))?;
        }
        Ok(())
    };
    let allowed = sched_getaffinity(None).map_err(|error| error.to_string())?;
    std::thread::scope(|scope| {
        let cores = (0..CpuSet::MAX_CPU).filter(|core| allowed.is_set(*core));
        let workers = Vec::from_iter(cores.map(|core| scope.spawn(move || work(core))));
        workers.into_iter().try_for_each(crate::test::join)
    })
}

impl Binary {
    fn open(path: &Path) -> Result<Binary, String> {
        let path = path.canonicalize().map_err(|error| error_at(path, &error))?;
        let mut content = DefaultHasher::new();
        content.write(&std::fs::read(&path).map_err(|error| error_at(&path, &error))?);
        Ok(Binary { path, results: folder().join(format!("{:016x}", content.finish())) })
    }

    fn search_folder(&self, bug: &KnownBug, seed: u64) -> PathBuf {
        self.results.join(format!("{}-{seed}", bug.name))
    }

    fn stored(&self, bug: &KnownBug, seed: u64) -> Option<SearchCost> {
        SearchCost::read(&self.search_folder(bug, seed))
    }

    /// By seed.
    fn costs(&self, bug: &KnownBug, seeds: &[u64]) -> Vec<SearchCost> {
        seeds.iter().filter_map(|seed| self.stored(bug, *seed)).collect()
    }

    fn measure(&self, bug: &KnownBug, seed: u64, core: usize) -> Result<(), String> {
        if self.stored(bug, seed).is_some() {
            return Ok(());
        }
        let folder = self.search_folder(bug, seed);
        let cost = search::measure(&self.path, bug, seed, core, &folder)?;
        eprintln!("{}, seed {seed}, {}: {cost}", bug.name, self.path.display());
        cost.write(&folder)
    }
}
