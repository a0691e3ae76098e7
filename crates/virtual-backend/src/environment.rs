//! Finds environment variables that a plan's commands read but will not get, because programs in
//! virtual time start with a clean environment.

use std::collections::BTreeSet;

use base::NodeId;
use sut::{LeaderProbe, ReadinessProbe, Site, StartContext, System};

/// The variables that keep their value, or that the shell sets itself.
const KEPT: [&str; 6] = ["PATH", "PWD", "OLDPWD", "PPID", "IFS", "_"];

/// A note for each variable that is set for assize and would not reach a command that uses it.
pub(crate) fn notes(system: &System, site: &Site) -> Vec<String> {
    let deployment = &system.deployment;
    let node = NodeId(0);
    let programs = deployment.programs(node, site, &StartContext::default()).into_iter().map(|program| program.spec);
    let shells =
        programs.chain(system.lifecycle().node_setup(node, site).command).filter(|spec| spec.program.ends_with("sh"));
    let mut commands: Vec<String> =
        shells.flat_map(|spec| spec.args).chain(system.lifecycle().cluster_init(site)).collect();
    if let Some(ReadinessProbe::Command(command)) = deployment.readiness_probe(node, site) {
        commands.push(command);
    }
    if let Some(LeaderProbe::Command(command)) = deployment.leader_probe(node, site) {
        commands.push(command);
    }
    let names: BTreeSet<&str> = commands.iter().flat_map(|command| inherited_variables(command)).collect();
    let note = |name: &str| {
        format!(
            "a command uses `${name}`, and loses its value: programs in virtual time start with a clean environment; \
             `system.env.{name} = \"{{env.{name}}}\"` passes it on"
        )
    };
    names.into_iter().filter(|name| std::env::var_os(name).is_some()).map(note).collect()
}

/// The variables that a shell command reads without setting them.
pub fn inherited_variables(command: &str) -> Vec<&str> {
    let is_name = |letter: char| letter.is_ascii_alphanumeric() || letter == '_';
    let read = command.split('$').skip(1).filter_map(|rest| rest.trim_start_matches('{').split(|c| !is_name(c)).next());
    let is_set = |name: &str| {
        let starts_word = |at: usize| !command[..at].ends_with(|letter| is_name(letter) || letter == '-');
        let assigns_itself = |at: usize| {
            let value = command[at + name.len() + 1..].trim_start_matches(['"', '$', '{']);
            value.starts_with(name)
        };
        // `${NAME?}` is how `{env.NAME}` is passed on.
        command.contains(&format!("${{{name}?}}"))
            || command.match_indices(&format!("{name}=")).any(|(at, _)| starts_word(at) && !assigns_itself(at))
    };
    read.filter(|name| !name.is_empty() && !KEPT.contains(name) && !is_set(name)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_inherits_what_it_reads_and_does_not_set() {
        assert_eq!(inherited_variables("$HOME/server --mode=${MODE:-a} --pid $$ $(date)"), ["HOME", "MODE"]);
        assert_eq!(inherited_variables("export A='1'; B=2; server $A $B $PATH \"${C?}\" $C"), [""; 0]);
        assert_eq!(inherited_variables("A=\"$A\" XB=1 server --B=$B"), ["A", "B"]);
    }
}
