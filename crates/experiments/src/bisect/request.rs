//! What a bisection is given, and what it reports.

use std::path::PathBuf;

use report::compare::CompareGate;

/// A search for the first bad commit of the repository that the current folder is in.
#[derive(Clone, Debug, Default)]
pub struct Bisection {
    /// A plan, or with `case` a suite file.
    pub file: String,
    /// The id of a case of that suite.
    pub case: Option<String>,
    /// Overrides of the plan's settings.
    pub set: Vec<(String, String)>,
    /// A revision without the problem.
    pub good: String,
    /// A later revision with it.
    pub bad: String,
    /// A shell command that builds a commit.
    pub build: Option<String>,
    /// Further files copied from the working tree into every checkout, as the plan is.
    pub copy: Vec<PathBuf>,
    /// Performance gates. If set, a commit is bad when it fails one against the good revision.
    pub gates: Vec<CompareGate>,
    /// Count only failures whose signature contains this text.
    pub signature: Option<String>,
    /// The probability that no intermittent failure is overlooked, in `0..1`.
    pub confidence: f64,
    /// The maximum number of runs per commit.
    pub max_runs: u32,
    /// This binary.
    pub assize: PathBuf,
    /// Another binary of assize that runs the test, as a path from the current folder of a checkout.
    pub built_assize: Option<PathBuf>,
    /// The runs folder. Runs and build logs go to a new folder below `bisect/` in it.
    pub runs: PathBuf,
}

base::named_enum! {
    /// What `git bisect` is told about a commit.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub enum CommitVerdict {
        /// It does not have the problem.
        Good => "good",
        /// It has the problem.
        Bad => "bad",
        /// It cannot be built or tested, or the runs do not decide.
        Skip => "skip",
    }
}

/// Progress. A commit is given as its short hash and subject.
#[derive(Clone, Debug)]
pub enum BisectEvent<'a> {
    /// The range is known.
    Started {
        /// How many commits may be the first bad one.
        commits: usize,
        /// Where runs and build logs go.
        folder: &'a std::path::Path,
    },
    /// A build or a run begins.
    Working {
        /// The commit.
        commit: &'a str,
        /// `building`, `run 3 of 12`.
        step: &'a str,
    },
    /// A commit was tested.
    Decided {
        /// The commit.
        commit: &'a str,
        /// The verdict.
        verdict: CommitVerdict,
        /// Its evidence.
        reason: &'a str,
    },
}

/// How a bisection ended.
#[derive(Clone, Debug)]
pub struct BisectOutcome {
    /// The full hash and the subject of each commit that may be the first bad one. There are several
    /// if commits were skipped.
    pub suspects: Vec<(String, String)>,
    /// Why the commit that was found is in doubt: it was not clearly slower than its parent.
    pub unconfirmed: Option<String>,
}

/// Why a bisection did not end.
#[derive(Clone, Debug)]
pub enum BisectError {
    /// The revisions or files make no sense.
    Usage(String),
    /// git or the disk failed, or an end of the range cannot be built or run.
    Unavailable(String),
    /// The bad revision is not bad, or the good one is not good.
    Inconclusive(String),
    /// The user has stopped it.
    Interrupted,
}

impl From<std::io::Error> for BisectError {
    fn from(error: std::io::Error) -> BisectError {
        BisectError::Unavailable(error.to_string())
    }
}

impl From<testbed::Error> for BisectError {
    fn from(error: testbed::Error) -> BisectError {
        BisectError::Unavailable(error.to_string())
    }
}

/// A verdict with its evidence.
pub(crate) type Decision = (CommitVerdict, String);
