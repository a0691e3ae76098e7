//! Parses the command line so that no option is dropped silently. Options before the subcommand are
//! moved after it, and options that the chosen mode does not use get a warning.

use std::ffi::OsString;

use clap::parser::ValueSource;
use clap::{Arg, ArgAction, ArgMatches, FromArgMatches};

use crate::arguments::{self, Arguments};

mod modes;

/// Returns the arguments, and a warning for each option without effect.
pub fn parse(words: Vec<OsString>) -> Result<(Arguments, Vec<String>), clap::Error> {
    let mut root = arguments::parser();
    let mut matches = root.try_get_matches_from_mut(&words)?;
    let mut warnings = Vec::new();
    if let Some(moved) = move_after_subcommand(&root, &matches, &words, &mut warnings) {
        matches = root.try_get_matches_from_mut(moved)?;
    }
    warnings.extend(modes::unused(&GivenOptions::innermost(&root, &matches)));
    Ok((Arguments::from_arg_matches(&matches)?, warnings))
}

/// The options that a command line gives to its subcommand.
struct GivenOptions<'a> {
    /// `["sim"]`, `["maelstrom", "test"]`; empty without a subcommand.
    path: Vec<&'a str>,
    command: &'a clap::Command,
    matches: &'a ArgMatches,
}

impl<'a> GivenOptions<'a> {
    fn innermost(root: &'a clap::Command, matches: &'a ArgMatches) -> GivenOptions<'a> {
        let mut given = GivenOptions { path: Vec::new(), command: root, matches };
        while let Some((name, matches)) = given.matches.subcommand()
            && let Some(command) = given.command.find_subcommand(name)
        {
            given.path.push(name);
            given.command = command;
            given.matches = matches;
        }
        given
    }

    /// The arguments that were typed, not filled in by default.
    fn typed(&self) -> impl Iterator<Item = &'a Arg> {
        let is_typed = |arg: &&Arg| {
            self.matches.try_contains_id(arg.get_id().as_str()).unwrap_or(false)
                && self.matches.value_source(arg.get_id().as_str()) == Some(ValueSource::CommandLine)
        };
        self.command.get_arguments().filter(is_typed)
    }

    fn has(&self, name: &str) -> bool {
        self.typed().any(|arg| name_of(arg) == name)
    }

    /// The values that were typed for an argument.
    fn values(&self, name: &str) -> Vec<String> {
        let raw =
            self.typed().filter(|arg| name_of(arg) == name).flat_map(|arg| self.matches.get_raw(arg.get_id().as_str()));
        raw.flatten().map(|value| value.to_string_lossy().into_owned()).collect()
    }
}

/// The long name of an option without its dashes, or the id of a positional argument.
fn name_of(arg: &Arg) -> &str {
    arg.get_long().unwrap_or(arg.get_id().as_str())
}

/// The command line with the options that precede the subcommand moved after it; `None` if there
/// are none. An option that the subcommand lacks, or that is repeated after it, gets a warning.
fn move_after_subcommand(
    root: &clap::Command,
    matches: &ArgMatches,
    words: &[OsString],
    warnings: &mut Vec<String>,
) -> Option<Vec<OsString>> {
    let inner = GivenOptions::innermost(root, matches);
    let outer = GivenOptions { path: Vec::new(), command: root, matches };
    if inner.path.is_empty() || outer.typed().next().is_none() {
        return None;
    }
    let mut moved = Vec::new();
    for arg in outer.typed() {
        let name = name_of(arg);
        match inner.command.get_arguments().find(|other| other.get_long() == Some(name)) {
            None => {
                warnings.push(format!("`--{name}` is ignored: `assize {}` has no such option", inner.path.join(" ")))
            }
            Some(_) if !arg.get_action().takes_values() => {
                moved.extend((!inner.has(name)).then(|| OsString::from(format!("--{name}"))));
            }
            Some(other) if inner.has(name) && !matches!(other.get_action(), ArgAction::Append) => {
                warnings.push(format!("the first `--{name}` is ignored: it is given again after `{}`", inner.path[0]));
            }
            Some(_) => moved.extend(matches.get_raw(arg.get_id().as_str())?.map(|value| {
                let mut word = OsString::from(format!("--{name}="));
                word.push(value);
                word
            })),
        }
    }
    let (path, rest) = words.get(subcommand_position(root, words)..)?.split_at_checked(inner.path.len())?;
    Some([&words[..1], path, &moved, rest].concat())
}

/// The first word that is neither an option nor its value.
fn subcommand_position(root: &clap::Command, words: &[OsString]) -> usize {
    let mut position = 1;
    while let Some(word) = words.get(position).map(|word| word.to_string_lossy()).filter(|word| word.starts_with('-')) {
        let is_named = |arg: &&Arg| arg.get_long().is_some_and(|long| word.strip_prefix("--") == Some(long));
        position +=
            1 + usize::from(root.get_arguments().find(is_named).is_some_and(|arg| arg.get_action().takes_values()));
    }
    position
}
