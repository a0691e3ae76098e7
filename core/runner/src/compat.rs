//! Released names and methods that have successors.

pub use fault::{SearchSpace as ExploreSettings, SettingRange};
use plan::{Diagnostics, Document, EffectivePlan, Table};
use sut::{DriverKind, SystemKind};

use crate::extension::interface::{Extension, ExtensionInput, TextKind};
use crate::plan::RunPlan;
use crate::reading::reader::PlanSource;
use crate::registry::{BackendKind, LoadPlan, Registry};
use crate::run_folder::record::AdminRecord;

/// The sections that every registry had before a registry listed its extensions. Frozen.
const RELEASED_EXTENSIONS: &[Extension] = &[
    Extension {
        sections: &[ExploreSettings::SECTION],
        ..Extension::new("explore", |input| Box::new(ExploreSettings::from_plan(&input.section, input.nodes)))
    },
    Extension {
        takes_secrets: true,
        text_kind: |keys| {
            Some(match keys {
                ["lock" | "advisories" | "signatures" | "programs"] => TextKind::File,
                ["expired", _] | ["malformed", "inputs"] => TextKind::File,
                ["access", "create" | "grant" | "revoke" | "remove", ..] => TextKind::Command,
                ["access", "identities", .., "password"] => TextKind::Password,
                _ => TextKind::Text,
            })
        },
        ..Extension::new("security", |input| {
            input.section.give_up();
            Box::new(())
        })
    },
];

#[doc(hidden)]
impl Registry {
    pub const fn new(
        systems: &'static [SystemKind],
        drivers: &'static [DriverKind],
        backends: &'static [BackendKind],
        load_plan: LoadPlan,
    ) -> Registry {
        Registry::from_lists(systems, drivers, backends, RELEASED_EXTENSIONS, load_plan)
    }

    pub fn read_edited_plan(
        &self,
        source: &PlanSource<'_>,
        edit: &dyn Fn(&mut Document) -> Result<(), Diagnostics>,
        read_security: &dyn Fn(&Table<'_>),
    ) -> Result<RunPlan, Diagnostics> {
        self.read_local_plan(source, edit, &|extension, input: &ExtensionInput<'_>| match extension.name {
            "security" => {
                read_security(&input.section);
                Box::new(())
            }
            _ => (extension.read)(input),
        })
    }
}

impl RunPlan {
    /// The settings, with the edits that a program has made to the text `effective`.
    pub(crate) fn edited_settings(&self) -> Result<EffectivePlan, Diagnostics> {
        if self.settings.document().effective() == self.effective {
            return Ok(self.settings.clone());
        }
        Ok(Document::parse("plan.toml", &self.effective)?.effective_plan())
    }
}

#[doc(hidden)]
impl AdminRecord {
    pub fn of(operation: &history::AdminOperation) -> Self {
        AdminRecord::from_operation(operation)
    }

    pub fn told(&self) -> String {
        self.describe()
    }
}
