//! Reads `requires`: what a plan needs on this machine, and which packages provide it.

use std::path::Path;

use plan::Table;
use plan::reference::{Field, field};

use crate::deployment::MissingDependency;

/// A program, file or module that must be installed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Requirement {
    /// The key that names it: `program`, `file` or `module`.
    pub kind: &'static str,
    /// Its name or path.
    pub name: String,
    /// The package manager (`apt`, `conda` or `pip`) and the package.
    package: Option<(&'static str, String)>,
}

/// The reference of the keys that name packages.
pub const REQUIREMENT_FIELDS: [Field; 3] = [
    field("apt", "text", "none", "the Debian package that provides it"),
    field("conda", "text", "none", "the package of conda-forge, if Debian has none"),
    field("pip", "text", "none", "the package of PyPI, if neither has one"),
];

impl Requirement {
    /// Reads the list `requires`, whose entries have one of the keys `kinds`.
    pub fn from_plan(section: &Table<'_>, kinds: &[&'static str]) -> Vec<Requirement> {
        let read = |entry: &Table<'_>| {
            let first_of = |keys: &[&'static str]| {
                let set: Vec<_> = keys.iter().filter_map(|key| Some((*key, entry.get::<String>(key)?))).collect();
                set.into_iter().next()
            };
            let package = first_of(&["apt", "conda", "pip"]);
            let Some((kind, name)) = first_of(kinds) else {
                entry.error("", "this requirement names nothing", format!("add `{} = \"...\"`", kinds[0]));
                return None;
            };
            Some(Requirement { kind, name, package })
        };
        section.one_or_more("requires").iter().filter_map(read).collect()
    }

    /// Describes missing requirements, with one command for each package manager.
    pub fn describe_missing<'a>(missing: impl Iterator<Item = &'a Requirement>) -> Vec<MissingDependency> {
        let missing: Vec<&Requirement> = missing.collect();
        let describe = |manager: Option<&str>| {
            let group = missing.iter().filter(|it| it.package.as_ref().map(|(manager, _)| *manager) == manager);
            let names: Vec<String> = group.clone().map(|it| format!("{} `{}`", it.kind, it.name)).collect();
            let mut packages: Vec<&str> = group.filter_map(|it| Some(it.package.as_ref()?.1.as_str())).collect();
            packages.dedup();
            let (first, others) = names.split_first()?;
            let what = if others.is_empty() { first.clone() } else { format!("{first} (and {})", others.join(", ")) };
            Some(MissingDependency { what, hint: install_hint(manager, &packages.join(" ")) })
        };
        [Some("apt"), Some("conda"), Some("pip"), None].into_iter().filter_map(describe).collect()
    }
}

fn install_hint(manager: Option<&str>, packages: &str) -> String {
    match manager {
        Some("apt") => MissingDependency::apt_hint(packages),
        Some("conda") => format!(
            "install it: `micromamba create -y -p ./conda -c conda-forge {packages} && export PATH=\"$PWD/conda/bin:$PATH\"`"
        ),
        Some(_) => format!("install it: `python3 -m pip install {packages}`"),
        None => "install it".to_string(),
    }
}

impl MissingDependency {
    /// How to install Debian packages on this machine: the whole command, as this user has to type
    /// it.
    pub fn apt_hint(packages: &str) -> String {
        if !Path::new("/usr/bin/apt-get").exists() {
            return format!("install {packages} (Debian package names)");
        }
        let sudo = if rustix::process::geteuid().is_root() { "" } else { "sudo " };
        format!("install it: `{sudo}apt-get update && {sudo}apt-get install {packages} -y`")
    }
}
