//! The registry entry of the section `[api]`.

use runner::{Extension, TextKind};

use crate::engine::channel::NAME;
use crate::results::record;
use crate::script::settings::{ApiSettings, CALLS_SECTION, SECTION};
use crate::script::stages;

/// The registry entry.
pub const EXTENSION: Extension = {
    let mut extension = Extension::new(NAME, |input| match ApiSettings::from_plan(input) {
        Some(settings) => Box::new(settings),
        None => Box::new(()),
    });
    extension.sections = &[SECTION, CALLS_SECTION];
    extension.takes_secrets = true;
    extension.text_kind = |keys| match keys {
        ["openapi" | "file"] => Some(TextKind::Attached),
        ["har" | "recorded_from"] => Some(TextKind::File),
        ["token_command"] => Some(TextKind::Command),
        _ => None,
    };
    extension.script = Some(|settings, input| Some(stages::start(settings.get::<ApiSettings>()?.clone(), input)));
    extension.hook = Some(|input| {
        let settings = input.settings.get::<ApiSettings>()?;
        let may_aim = settings.nodes > 1 && (settings.names_operations() || settings.tests_while_learning);
        let needs_hook = may_aim || !settings.restarts.is_empty() || settings.token_command.is_some();
        (needs_hook || settings.has_recording() || settings.is_virtual).then(|| settings.hook.start())
    });
    extension.review = Some(|settings, folder| {
        let accepted = settings.get::<ApiSettings>().map(ApiSettings::accepted_untested).unwrap_or_default();
        Ok(record::review(folder, &accepted))
    });
    extension
};
