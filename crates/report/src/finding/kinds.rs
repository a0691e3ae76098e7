//! The table of the kinds of finding. The reference page is generated from it.
//!
//! An entry has a description, a name that never changes, a category, fields and templates. Of a
//! list of templates, the first whose fields are all present is used:
//!
//! - `{key}` is the value of the field `key`;
//! - `{#message}` is the value with its numbers replaced by `N`;
//! - `{count=1}` is the value, and counts as absent unless it is `1`.
//!
//! Findings with the same `signature` are one group. Without one, the title is the signature.

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::{Severity, Verdict};

/// What a kind of finding means for the verdict and for groups of failures.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum FindingCategory {
    /// The clients saw wrong data. One bug often causes several such kinds.
    Data,
    /// A node has crashed or hangs.
    Crash,
    /// Any other failure. Each signature is a bug of its own.
    Failure,
    /// A failure that other findings of its run may explain.
    Summary,
    /// A reason why the run proves too little.
    Undecided,
    /// Worth knowing; changes no verdict.
    Warning,
}

impl FindingCategory {
    /// The verdict of a check that has such a finding.
    pub fn verdict(self) -> Verdict {
        match self {
            FindingCategory::Undecided => Verdict::Unknown,
            FindingCategory::Warning => Verdict::Valid,
            _ => Verdict::Invalid,
        }
    }

    pub(super) fn severity(self) -> Severity {
        match self {
            FindingCategory::Undecided | FindingCategory::Summary => Severity::Major,
            FindingCategory::Warning => Severity::Minor,
            _ => Severity::Critical,
        }
    }
}

struct KindEntry {
    name: &'static str,
    about: &'static str,
    category: FindingCategory,
    fields: &'static [&'static str],
    titles: &'static [&'static str],
    signatures: &'static [&'static str],
}

macro_rules! finding_kinds {
    ($(
        $(#[doc = $about:literal])+
        $kind:ident = $name:literal, $category:ident {
            fields: [$($field:ident),*],
            title: [$($title:literal),+ $(,)?],
            $(signature: [$($signature:literal),+ $(,)?],)?
        }
    )*) => {
        /// The kind of a [`Finding`](crate::Finding).
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[non_exhaustive]
        pub enum FindingKind {
            $($(#[doc = $about])+ $kind,)*
        }

        impl FindingKind {
            /// Every kind.
            pub fn all() -> impl Iterator<Item = FindingKind> {
                [$(FindingKind::$kind),*].into_iter()
            }

            fn entry(self) -> KindEntry {
                match self {
                    $(FindingKind::$kind => KindEntry {
                        name: $name,
                        about: concat!($($about),+),
                        category: FindingCategory::$category,
                        fields: &[$(stringify!($field)),*],
                        titles: &[$($title),+],
                        signatures: &[$($($signature),+)?],
                    },)*
                }
            }
        }
    };
}

finding_kinds! {
    // Values.

    /// A read returned a value that is cut off, torn, or belongs to another write.
    CorruptValue = "corrupt-value", Failure {
        fields: [key, node, damage, size, count],
        title: ["corrupt value, key {key}", "corrupt value"],
        signature: ["corrupt value"],
    }

    // The end of a run.

    /// A function, scenario or test command that worked before the faults still fails after
    /// `recovery.timeout`.
    NoRecovery = "no-recovery", Failure {
        fields: [function, scenario, test],
        title: [
            "the test `{test}` does not pass again after the faults",
            "the scenario `{scenario}` did not recover",
            "`{function}` did not recover",
            "did not recover",
        ],
        signature: ["the test `{test}` does not pass again after the faults", "did not recover"],
    }
    /// A key with an acknowledged write cannot be read after the recovery, while other keys can.
    UnreadableKey = "unreadable-key", Failure {
        fields: [key, count, error],
        title: ["key {key} stays unreadable"],
        signature: ["a key stays unreadable"],
    }
    /// The nodes' own copies of the data still differ after `recovery.timeout`.
    ReplicasDiffer = "replicas-differ", Data {
        fields: [count, keys],
        title: ["replicas differ"],
    }
    /// A node did not answer final reads that other nodes answered.
    NodeServesNoReads = "node-serves-no-reads", Undecided {
        fields: [node],
        title: ["{node} does not serve reads at the end"],
        signature: ["a node does not serve reads at the end"],
    }

    // Test commands.

    /// A test command failed, and no fault excuses that.
    FailedTest = "failed-test", Failure {
        fields: [command, test, message],
        title: ["the test `{command}` failed: {test}", "the test `{command}` failed"],
        signature: [
            "the test `{command}` failed: {test}",
            "the test `{command}` failed: {#message}",
            "the test `{command}` failed",
        ],
    }
    /// A test command was never started.
    TestNotRun = "test-not-run", Undecided {
        fields: [command],
        title: ["the test `{command}` never ran", "no test ran"],
    }
    /// No run of a test command passed, and none failed without an excuse. Its program or its JUnit
    /// file may be missing, or it skipped all its tests.
    TestNotPassed = "test-not-passed", Undecided {
        fields: [command],
        title: ["the test `{command}` never passed"],
    }
    /// The plan has no load, and no test command was running during any fault.
    TestsMetNoFault = "tests-met-no-fault", Undecided {
        fields: [],
        title: ["no test ran during a fault"],
    }
    /// The test commands show neither that the system works after the faults nor that it does not.
    TestsShowNoRecovery = "tests-show-no-recovery", Undecided {
        fields: [command],
        title: ["the test `{command}` has shown nothing since the faults", "no test has passed since the faults"],
    }
    /// k6 reported failed checks or an exception, neither of which changes its exit code.
    FailedChecks = "failed-checks", Warning {
        fields: [command],
        title: ["warning: checks of k6 failed in the test `{command}`"],
    }

    // The other oracles.

    /// An assertion inside a program failed.
    FailedAssertion = "failed-assertion", Failure {
        fields: [message],
        title: ["assertion failed: {message}"],
    }
    /// A log has a line that `check.log_patterns` forbids.
    LogMatch = "log-match", Failure {
        fields: [pattern],
        title: ["a log matches `{pattern}`"],
    }
    /// `check.command` failed on the data that the nodes left.
    DataRejected = "data-rejected", Data {
        fields: [],
        title: ["`check.command` rejects the data"],
    }

    // The rest.

    /// A failure that another version of assize has stored, and that has none of the kinds above.
    Other = "other", Data {
        fields: [title],
        title: ["{title}"],
        signature: ["{#title}"],
    }
}

impl FindingKind {
    /// The kind with this name.
    pub fn find(name: &str) -> Option<FindingKind> {
        FindingKind::all().find(|kind| kind.name() == name)
    }

    /// Its name in `results.json` and in `expect`, which never changes.
    pub fn name(self) -> &'static str {
        self.entry().name
    }

    /// What it means, in Markdown.
    pub fn about(self) -> &'static str {
        self.entry().about.trim_start()
    }

    /// Its category.
    pub fn category(self) -> FindingCategory {
        self.entry().category
    }

    /// The names of the fields that its findings can have.
    pub fn fields(self) -> &'static [&'static str] {
        self.entry().fields
    }

    pub(super) fn titles(self) -> &'static [&'static str] {
        self.entry().titles
    }

    pub(super) fn signatures(self) -> &'static [&'static str] {
        self.entry().signatures
    }
}

impl Serialize for FindingKind {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}

/// A kind of a later version is read as [`FindingKind::Other`].
impl<'de> Deserialize<'de> for FindingKind {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<FindingKind, D::Error> {
        Ok(FindingKind::find(&String::deserialize(deserializer)?).unwrap_or(FindingKind::Other))
    }
}
