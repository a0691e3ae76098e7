//! `assize run --times` in virtual time: runs seeds in parallel, and shrinks the first run that fails.

use experiments::search::{FinishedRun, ShrinkStep, VirtualSearch};
use plan::Document;
use terminal::exit::Exit;

use super::{Counts, Series, worse};
use crate::{exit_of, failed};

/// The setting that makes thread scheduling depend on the seed.
const THREADS: &str = "virtual.threads";

impl Series<'_> {
    /// Like [`Series::run_many`], on all cores. With `--until-invalid` the failing run is shrunk.
    pub(super) fn search(&self) -> Exit {
        let mut set = self.set.to_vec();
        // Random thread schedules find more bugs, unless the user has chosen.
        if !chooses_threads(self.name, self.text, self.set) {
            set.push((THREADS.into(), "drawn".into()));
        }
        let plan = self.plan;
        let options = self.options;
        let mut search = VirtualSearch::new(plan, &options.runs, self.stop);
        search.set = set;
        search.strict = options.strict;
        let mut counts = Counts::default();
        let mut worst = Exit::Success;
        let mut on_progress = |run: &FinishedRun| {
            let exit = exit_of(run.results.exit_code);
            counts.add(exit);
            worst = worse(worst, exit);
            self.print_run(run);
            // Runs of later seeds may have ended without having been read yet.
            self.prune(|seed| seed > run.seed);
        };
        let times = options.times.map_or(u64::MAX, u64::from);
        let failing = search.run(options.seed.unwrap_or(1), times, options.until_invalid, &mut on_progress);
        let failing = match failing {
            Ok(failing) => failing,
            Err(error) => return failed(&error),
        };
        if !options.json {
            println!("{counts}");
        }
        let exit = match failing {
            Some(failing) if options.until_invalid => self.shrink(&search, failing),
            _ => worst,
        };
        self.prune(|_| false);
        exit
    }

    fn print_run(&self, run: &FinishedRun) {
        if self.options.json {
            let folder = run.folder.display().to_string();
            let verdict = run.results.verdict.name().to_string();
            let finished = ::run::Event::Finished { verdict, exit_code: run.results.exit_code, folder };
            println!("{}", serde_json::to_string(&finished).unwrap_or_default());
        } else {
            self.summarize(&run.results, false);
        }
    }

    fn shrink(&self, search: &VirtualSearch<'_>, failing: FinishedRun) -> Exit {
        let quiet = self.options.json || self.options.quiet;
        if !quiet {
            println!("seed {} fails; looking for a smaller run that does", failing.seed);
        }
        let mut on_progress = |step: &ShrinkStep| match step.seed {
            _ if quiet => {}
            Some(seed) => println!("  {}: still fails (seed {seed})", step.what),
            None => println!("  {}: no longer", step.what),
        };
        let smallest = match search.shrink(failing, &mut on_progress) {
            Ok(smallest) => smallest,
            Err(error) => return failed(&error),
        };
        let repeats = search.repeats(&smallest);
        if self.options.json {
            self.print_run(&smallest);
            return exit_of(smallest.results.exit_code);
        }
        self.summarize(&smallest.results, !self.options.quiet);
        match repeats {
            Ok(true) => println!("run again, it did the same in every detail"),
            Ok(false) => println!("run again, it did not do quite the same"),
            Err(error) => println!("it could not be run again: {error}"),
        }
        exit_of(smallest.results.exit_code)
    }
}

/// Whether a valid plan, a plan that it extends or an override sets [`THREADS`]. The effective plan
/// cannot say, because it also has the defaults.
fn chooses_threads(name: &str, text: &str, set: &[(String, String)]) -> bool {
    let Ok(mut document) = Document::parse_with(name, text, &run::registry::plans::load) else { return false };
    for (key, value) in set {
        let _ = document.set(key, value);
    }
    document.has(THREADS)
}

#[cfg(test)]
mod tests {
    use super::chooses_threads;

    #[test]
    fn the_word_threads_chooses_no_schedule() {
        for text in ["# threads", "name = 'threads'", "client.threads = 1", "system.start = 'serve --threads 4'"] {
            assert!(!chooses_threads("plan.toml", text, &[]), "{text}");
        }
    }

    #[test]
    fn a_plan_its_base_or_an_override_chooses_the_schedule() {
        let chosen = "virtual.threads = 'in-turn'";
        assert!(chooses_threads("plan.toml", chosen, &[]));
        for (key, value) in [("virtual.threads", "in-turn"), ("virtual", "{ threads = 'in-turn' }")] {
            assert!(chooses_threads("plan.toml", "", &[(key.into(), value.into())]), "{key}");
        }

        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join("base.toml"), chosen).unwrap();
        let name = folder.path().join("plan.toml").display().to_string();
        assert!(chooses_threads(&name, "extends = 'base.toml'", &[]));
        assert!(!chooses_threads(&name, "extends = 'base.toml'\nremove = ['virtual.threads']", &[]));
    }
}
