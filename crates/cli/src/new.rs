//! `assize new`: writes a plan from one of the templates in `templates/`.

use std::fs::OpenOptions;
use std::io::{ErrorKind, Write};

use crate::arguments::PlanTemplate;
use crate::exit::{CliResult, Exit, unwritable, usage};

/// Writes `NAME.toml`, unless that file exists.
pub fn command(template: PlanTemplate, name: &str) -> CliResult {
    let file = if name.ends_with(".toml") { name.to_string() } else { format!("{name}.toml") };
    let short = file.trim_end_matches(".toml").rsplit('/').next().unwrap_or(name);
    let text = match template {
        PlanTemplate::Plan => include_str!("../templates/plan.toml"),
        PlanTemplate::System => include_str!("../templates/system.toml"),
    };
    let written = OpenOptions::new().write(true).create_new(true).open(&file);
    match written.and_then(|mut out| out.write_all(text.replace("NAME", short).as_bytes())) {
        Ok(()) => {
            println!("wrote {file}; edit it, then: assize run {file}");
            Ok(Exit::Success)
        }
        Err(error) if error.kind() == ErrorKind::AlreadyExists => {
            Err(usage(format!("`{file}` exists already; choose another name or remove it")))
        }
        Err(error) => Err(unwritable(file.as_ref(), error)),
    }
}
