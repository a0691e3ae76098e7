//! Says why a saved failure has not repeated, and how to test its fix.

use std::path::Path;

use report::RunResults;
use run::Folder;
use runner::folder::shell_word;
use virtual_backend::versions::{self, RunVersions};

use super::Series;

impl Series<'_> {
    pub(super) fn explain_saved_failure(&self, found_with: &RunVersions, results: &RunResults) {
        if results.exit_code == 1 || results.testbed != virtual_backend::NAME || self.options.json {
            return;
        }
        let advice = format!(
            "the saved failure did not repeat, but its bug may only have moved; to search around it:\n  $ {}",
            self.explore_command()
        );
        // The summary has the changes among its notes.
        if !self.options.quiet {
            return println!("\n{advice}");
        }
        if let Ok(run) = Folder::open(Path::new(&results.folder)) {
            versions::changes_since(found_with, &run).iter().for_each(|change| eprintln!("note: {change}"));
        }
        eprintln!("note: {advice}");
    }

    fn explore_command(&self) -> String {
        let mut command = format!("assize explore {} --until-invalid", shell_word(self.plan));
        for (key, value) in self.set {
            command += &format!(" --set {}", shell_word(&plan::secret::redact(&format!("{key}={value}"))));
        }
        command
    }
}
