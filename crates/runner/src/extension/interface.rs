//! An [`Extension`] is how a tool or a backend adds a section to plans, actions to runs and results
//! to reports. The runner knows extensions only from the registry.

use std::any::Any;
use std::io;
use std::time::Duration;

use base::Seed;
use plan::Table;
use plan::reference::Section;
use report::Review;
use sut::System;

use crate::extension::hook::RunHook;
use crate::extension::script::{ScriptInput, WorkloadScript};
use crate::extension::test_server::TestServer;
use crate::run_folder::folder::Folder;

/// The settings that an extension has read. Their type identifies them.
pub(crate) type AnySettings = Box<dyn Any + Send + Sync>;

/// Returns results for a run whose nodes have stopped.
type ReviewRun = fn(&ExtensionSettings, &Folder) -> io::Result<Review>;

/// Returns the hook for one run; `None` if the plan gives it nothing to do.
type StartHook = fn(&HookInput<'_>) -> Option<Box<dyn RunHook>>;

/// Returns the server for the test commands of one run; `None` if the plan wants none.
type StartTestServer = fn(&HookInput<'_>) -> Option<Box<dyn TestServer>>;

/// Returns the script for one run; `None` if the plan's workload is not the extension's.
type StartScript = fn(&ExtensionSettings, &ScriptInput<'_>) -> Option<Box<dyn WorkloadScript>>;

/// The registry entry of a top-level section of the plan that the runner does not know.
#[derive(Clone, Copy)]
pub struct Extension {
    /// The name of the section.
    pub name: &'static str,
    /// The reference of its settings.
    pub sections: &'static [Section],
    /// Reads the section of every plan, also where it is absent.
    pub read: fn(&ExtensionInput<'_>) -> AnySettings,
    /// The kind of a string setting, given its keys below the section, without list indices.
    /// Strings without a kind are left unmodified.
    pub text_kind: fn(&[&str]) -> Option<TextKind>,
    /// Whether its texts may have `{env.NAME}` and `{secret.NAME}`.
    pub takes_secrets: bool,
    /// Adds checks, tables and notes to every run that finishes. They are stored in the run folder,
    /// and the checks count for the verdict.
    pub review: Option<ReviewRun>,
    /// Lets it act during every run.
    pub hook: Option<StartHook>,
    /// Lets it answer the requests of the plan's test commands.
    pub test_server: Option<StartTestServer>,
    /// Lets it decide the operations of its workload.
    pub script: Option<StartScript>,
}

impl Extension {
    /// An extension with plain texts, without documented settings or results.
    pub const fn new(name: &'static str, read: fn(&ExtensionInput<'_>) -> AnySettings) -> Extension {
        Extension {
            name,
            sections: &[],
            read,
            text_kind: |_| None,
            takes_secrets: false,
            review: None,
            hook: None,
            test_server: None,
            script: None,
        }
    }

    /// The kind of the string setting at these keys, which start at the plan's root.
    pub(crate) fn kind_at(&self, keys: &[&str]) -> Option<TextKind> {
        (self.text_kind)(keys.strip_prefix(&[self.name])?)
    }
}

/// The input of an extension's `read` function, which reports errors to the tables.
pub struct ExtensionInput<'a> {
    /// The extension's section.
    pub section: Table<'a>,
    /// The whole plan.
    pub root: Table<'a>,
    /// How many nodes the system has; more than any plan has if the system is unknown.
    pub nodes: usize,
    /// The system, unless its section has an error.
    pub system: Option<&'a System>,
    /// Whether the testbed's nodes are state machines inside assize, which no command can reach.
    pub simulates_nodes: bool,
}

/// The input of an extension's `hook` function.
pub struct HookInput<'a> {
    /// The settings that the extensions have read.
    pub settings: &'a ExtensionSettings,
    /// The run's seed, to derive others from.
    pub seed: Seed,
    /// The name of the backend.
    pub testbed: &'static str,
    /// Whether it runs in virtual time.
    pub virtual_time: bool,
    /// Whether hooks report their progress. A load shows its own, and a command in the foreground has the terminal.
    pub shows_progress: bool,
    /// `phases.settle`.
    pub settle: Duration,
    /// `recovery.required`.
    pub requires_recovery: bool,
    /// `recovery.timeout`.
    pub recovery_timeout: Duration,
}

/// How the text of a setting is treated before it is read and stored. In every kind, `{plan_dir}`
/// is the folder of the plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TextKind {
    /// A shell command, whose words may name files beside the plan.
    Command,
    /// A path relative to the current folder if it exists there, else to the plan's folder.
    Path,
    /// A path relative to the plan's folder if it exists there, else to the current folder.
    File,
    /// A file whose contents are attached to the plan.
    Attached,
    /// A password, which a plain run redacts because the plan is stored and shown in reports.
    Password,
    /// Any other text.
    Text,
}

/// The settings of all extensions in one plan, by their types.
#[derive(Default)]
pub struct ExtensionSettings(pub(crate) Vec<(&'static Extension, AnySettings)>);

impl ExtensionSettings {
    /// The settings of this type; `None` if no extension of the registry has read any.
    pub fn get<T: Any>(&self) -> Option<&T> {
        self.0.iter().find_map(|(_, settings)| settings.downcast_ref())
    }

    /// Removes and returns the settings of this type.
    pub fn take<T: Any>(&mut self) -> Option<T> {
        let index = self.0.iter().position(|(_, settings)| settings.is::<T>())?;
        self.0.remove(index).1.downcast().ok().map(|settings| *settings)
    }

    pub(crate) fn hooks(&self, input: &HookInput<'_>) -> Vec<Box<dyn RunHook>> {
        self.0.iter().filter_map(|(extension, _)| extension.hook?(input)).collect()
    }

    pub(crate) fn test_servers(&self, input: &HookInput<'_>) -> Vec<Box<dyn TestServer>> {
        self.0.iter().filter_map(|(extension, _)| extension.test_server?(input)).collect()
    }

    pub(crate) fn script(&self, input: &ScriptInput<'_>) -> Option<Box<dyn WorkloadScript>> {
        self.0.iter().find_map(|(extension, _)| extension.script?(self, input))
    }

    /// Stores the results of each extension in the run folder.
    pub(crate) fn review(&self, folder: &Folder) -> io::Result<()> {
        let mut reviews = self.0.iter().filter_map(|(extension, _)| extension.review);
        reviews.try_for_each(|review| folder.add_review(review(self, folder)?))
    }
}
