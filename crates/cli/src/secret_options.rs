//! Takes the secrets of `--set` off the command line.
//!
//! assize starts itself again with `--set 'system.env.DB_PASSWORD="{env.ASSIZE_DB_PASSWORD}"'` and that
//! variable. So the secret is not in the process list, and no command that assize stores, prints or
//! starts can have it.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io;
use std::os::unix::process::CommandExt as _;
use std::process::Command;

use plan::OverrideSecrets;

/// Returns only if the command line has no secret.
///
/// # Errors
/// If this program cannot be started again.
pub fn restart_without_secrets() -> io::Result<()> {
    let mut words = Vec::from_iter(std::env::args_os());
    let variables = hide_secrets(&mut words);
    if variables.is_empty() {
        return Ok(());
    }
    Err(Command::new(std::env::current_exe()?).arg0(&words[0]).args(&words[1..]).envs(variables).exec())
}

/// Replaces the secrets by placeholders, and returns their variables.
fn hide_secrets(words: &mut [OsString]) -> BTreeMap<String, String> {
    let mut secrets = run::REGISTRY.override_secrets();
    let mut follows_set = false;
    // The words after `--` belong to a test command.
    for word in words.iter_mut().take_while(|word| *word != "--") {
        let text = word.to_str().unwrap_or_default();
        let hidden = match text.strip_prefix("--set=") {
            Some(setting) => hide_setting(setting, &mut secrets).map(|setting| format!("--set={setting}")),
            None if follows_set => hide_setting(text, &mut secrets),
            None => None,
        };
        follows_set = text == "--set";
        if let Some(hidden) = hidden {
            *word = hidden.into();
        }
    }
    secrets.into_variables()
}

fn hide_setting(setting: &str, secrets: &mut OverrideSecrets) -> Option<String> {
    let (key, value) = crate::arguments::setting(setting).ok()?;
    Some(format!("{key}={}", secrets.hide(&key, &value)?))
}
