//! Many runs in virtual time, side by side, and the smallest that fails.

use run::traced::hunt::{Hunt, Ran, Step};

use super::{Counts, Series, worse};
use crate::exit::Exit;
use crate::{exit_of, failed};

/// The setting that lets the seed say which thread goes on.
const THREADS: &str = "virtual.threads";

impl Series<'_> {
    /// As [`many`](Series::many), on all cores. What was looked for until it was found is then cut
    /// down.
    pub(super) fn hunt(&self) -> Exit {
        let mut set = self.set.to_vec();
        // Other orders of threads are other chances, unless somebody wants them in turn.
        if !set.iter().any(|(key, _)| key == THREADS) && !self.text.contains("threads") {
            set.push((THREADS.into(), "drawn".into()));
        }
        let (plan, options) = (self.plan, self.options);
        let hunt = Hunt { plan, set, runs: &options.runs, strict: options.strict, stop: self.stop };
        let (mut counts, mut worst) = (Counts::default(), Exit::Success);
        let mut told = |ran: &Ran| {
            let exit = exit_of(ran.results.exit_code);
            counts.add(exit);
            worst = worse(worst, exit);
            self.tell(ran);
            // Runs of later seeds may have ended without having been read yet.
            self.prune(|seed| seed > ran.seed);
        };
        let times = options.times.map_or(u64::MAX, u64::from);
        let found = hunt.run(options.seed.unwrap_or(1), times, options.until_invalid, &mut told);
        let found = match found {
            Ok(found) => found,
            Err(error) => return failed(&error),
        };
        if !options.json {
            println!("{counts}");
        }
        let exit = match found {
            Some(found) if options.until_invalid => self.cut_down(&hunt, found),
            _ => worst,
        };
        self.prune(|_| false);
        exit
    }

    fn tell(&self, ran: &Ran) {
        if self.options.json {
            let folder = ran.folder.display().to_string();
            let verdict = ran.results.verdict.name().to_string();
            let finished = run::Event::Finished { verdict, exit_code: ran.results.exit_code, folder };
            println!("{}", serde_json::to_string(&finished).unwrap_or_default());
        } else {
            self.summarize(&ran.results, false);
        }
    }

    fn cut_down(&self, hunt: &Hunt<'_>, found: Ran) -> Exit {
        let quiet = self.options.json || self.options.quiet;
        if !quiet {
            println!("seed {} fails; looking for a smaller run that does", found.seed);
        }
        let mut told = |step: &Step| match step.seed {
            _ if quiet => {}
            Some(seed) => println!("  {}: still fails (seed {seed})", step.what),
            None => println!("  {}: no longer", step.what),
        };
        let smallest = match hunt.shrink(found, &mut told) {
            Ok(smallest) => smallest,
            Err(error) => return failed(&error),
        };
        let repeats = hunt.repeats(&smallest);
        if self.options.json {
            self.tell(&smallest);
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
