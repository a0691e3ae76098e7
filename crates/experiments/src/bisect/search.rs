//! Checks both ends of the range, then lets `git bisect` choose the commits to test.

use std::path::Path;

use runner::Stop;

use crate::bisect::bench::{BisectBench, Checkout};
use crate::bisect::failure::FailureTest;
use crate::bisect::request::{BisectError, BisectEvent, BisectOutcome, Bisection, CommitVerdict, Decision};
use crate::bisect::slowdown;
use crate::bisect::worktree::git;

/// What makes a commit bad.
enum Criterion {
    Failure(FailureTest),
    /// With the build of the good revision.
    Slowdown(Checkout),
}

struct CommitSearch<'a> {
    bench: BisectBench<'a>,
    emit: &'a dyn Fn(BisectEvent<'_>),
}

impl Bisection {
    /// Searches for the first bad commit. The worktrees are gone when this returns.
    ///
    /// # Errors
    /// If the search cannot start, or the ends of the range are not as they were named.
    pub fn run(&self, stop: &Stop, emit: &dyn Fn(BisectEvent<'_>)) -> Result<BisectOutcome, BisectError> {
        let (good, bad) = self.range()?;
        let search = CommitSearch { bench: BisectBench::new(self, stop, emit)?, emit };
        let commits = git(Path::new("."), &["rev-list", &bad, "--not", &good])?.lines().count();
        emit(BisectEvent::Started { commits, folder: &search.bench.output });
        let criterion = if self.gates.is_empty() {
            search.confirm_failure(&good, &bad, commits.next_power_of_two().ilog2())?
        } else {
            search.confirm_slowdown(&good, &bad)?
        };
        search.bisect(criterion, &good, &bad)
    }

    /// The hashes of the good and the bad revision.
    fn range(&self) -> Result<(String, String), BisectError> {
        let here = Path::new(".");
        git(here, &["rev-parse", "--git-dir"])?;
        let resolve = |revision: &str| {
            git(here, &["rev-parse", "--verify", "--end-of-options", &format!("{revision}^{{commit}}")]).map_err(|_| {
                BisectError::Usage(format!(
                    "there is no commit `{revision}`; a shallow clone needs `git fetch --unshallow`"
                ))
            })
        };
        let good = resolve(&self.good)?;
        let bad = resolve(&self.bad)?;
        if good == bad || git(here, &["merge-base", "--is-ancestor", &good, &bad]).is_err() {
            let Bisection { good, bad, .. } = self;
            return Err(BisectError::Usage(format!(
                "`--good` must be an ancestor of `--bad`, but `{good}` is none of `{bad}`"
            )));
        }
        Ok((good, bad))
    }
}

impl CommitSearch<'_> {
    fn confirm_failure(&self, good: &str, bad: &str, steps: u32) -> Result<Criterion, BisectError> {
        let bench = &self.bench;
        let mut test = FailureTest::new(self.bench.request.confidence, steps);
        let checkout = self.prepare_end(&bench.worktrees.candidate, bad)?;
        self.expect(&checkout, CommitVerdict::Bad, test.measure(bench, &checkout)?)?;
        let checkout = self.prepare_end(&bench.worktrees.candidate, good)?;
        self.expect(&checkout, CommitVerdict::Good, test.decide(bench, &checkout)?)?;
        Ok(Criterion::Failure(test))
    }

    fn confirm_slowdown(&self, good: &str, bad: &str) -> Result<Criterion, BisectError> {
        let baseline = self.prepare_end(&self.bench.worktrees.baseline, good)?;
        let checkout = self.prepare_end(&self.bench.worktrees.candidate, bad)?;
        self.expect(&checkout, CommitVerdict::Bad, slowdown::decide(&self.bench, &baseline, &checkout)?)?;
        Ok(Criterion::Slowdown(baseline))
    }

    fn prepare_end(&self, tree: &Path, commit: &str) -> Result<Checkout, BisectError> {
        let checkout = self.bench.prepare(tree, commit)?;
        match &checkout.build_error {
            Some(error) => Err(BisectError::Unavailable(format!("in `{}`, {error}", checkout.title))),
            None => Ok(checkout),
        }
    }

    fn expect(
        &self,
        checkout: &Checkout,
        expected: CommitVerdict,
        (verdict, reason): Decision,
    ) -> Result<(), BisectError> {
        let commit = &checkout.title;
        let hint = "Only committed files are tested, and the plan must name the system by relative paths";
        Err(BisectError::Inconclusive(match verdict {
            _ if verdict == expected => {
                (self.emit)(BisectEvent::Decided { commit, verdict, reason: &reason });
                return Ok(());
            }
            CommitVerdict::Skip => format!("`{commit}` cannot be decided: {reason}"),
            _ => format!("`{commit}` is not {}: {reason}. {hint}", expected.name()),
        }))
    }

    fn bisect(&self, mut criterion: Criterion, good: &str, bad: &str) -> Result<BisectOutcome, BisectError> {
        let tree = &self.bench.worktrees.candidate;
        let mut skipped = Vec::new();
        let mut step = git(tree, &["bisect", "start", "--no-checkout", bad, good, "--"]);
        loop {
            let range =
                ["--no-show-signature", "--format=%H %s", "refs/bisect/bad", "--not", "--glob=refs/bisect/good-*"];
            let remaining = git(tree, &[&["log", "--topo-order"], &range[..]].concat())?;
            let suspects = remaining.lines().filter_map(|line| line.split_once(' '));
            let suspects: Vec<(String, String)> =
                suspects.map(|(hash, subject)| (hash.into(), subject.into())).collect();
            // The first suspect is known to be bad. Stop if all others were skipped.
            if suspects.iter().skip(1).all(|(hash, _)| skipped.contains(hash)) {
                let unconfirmed = match (&criterion, &suspects[..]) {
                    (Criterion::Slowdown(_), [(hash, _)]) => self.compare_with_parent(hash)?,
                    _ => None,
                };
                return Ok(BisectOutcome { suspects, unconfirmed });
            }
            step?;
            let commit = git(tree, &["rev-parse", "BISECT_HEAD"])?;
            let verdict = self.test(&mut criterion, &commit)?;
            step = git(tree, &["bisect", verdict.name(), &commit]);
            skipped.extend((verdict == CommitVerdict::Skip).then_some(commit));
        }
    }

    /// Compares the result with its parent, because one noisy measurement can mislead a bisection.
    /// Returns the reason if the slowdown is not confirmed.
    fn compare_with_parent(&self, commit: &str) -> Result<Option<String>, BisectError> {
        let parent = git(Path::new("."), &["rev-parse", &format!("{commit}^")])?;
        let parent = self.prepare_end(&self.bench.worktrees.baseline, &parent)?;
        let checkout = self.prepare_end(&self.bench.worktrees.candidate, commit)?;
        let (verdict, reason) = slowdown::decide(&self.bench, &parent, &checkout)?;
        let reason = format!("against its parent, {reason}");
        if verdict != CommitVerdict::Bad {
            return Ok(Some(reason));
        }
        (self.emit)(BisectEvent::Decided { commit: &checkout.title, verdict, reason: &reason });
        Ok(None)
    }

    fn test(&self, criterion: &mut Criterion, commit: &str) -> Result<CommitVerdict, BisectError> {
        let checkout = self.bench.prepare(&self.bench.worktrees.candidate, commit)?;
        let (verdict, reason) = match (&checkout.build_error, criterion) {
            (Some(error), _) => (CommitVerdict::Skip, error.clone()),
            (None, Criterion::Failure(test)) => test.decide(&self.bench, &checkout)?,
            (None, Criterion::Slowdown(baseline)) => slowdown::decide(&self.bench, baseline, &checkout)?,
        };
        (self.emit)(BisectEvent::Decided { commit: &checkout.title, verdict, reason: &reason });
        Ok(verdict)
    }
}
