//! Decides which folders the programs of a run get copies of, and which they may really change.

use std::path::{Path, PathBuf};

use sut::outside::{AllowedHosts, AllowedPaths};
use sut::{DeploymentInfo, RunError};

use super::project::project_folders;
use crate::user::User;

/// What the programs of a run may do on this machine. They can read everything else, and change nothing.
#[derive(Clone, Debug)]
pub struct SandboxRules {
    /// The programs write into this folder itself.
    pub run_folder: PathBuf,
    /// The same holds for these paths of `system.allow_paths`.
    pub allowed: Vec<PathBuf>,
    /// The folders that are replaced by private copies. Those of the project come first.
    pub copied: Vec<CopiedFolder>,
    pub(super) allowed_paths: AllowedPaths,
    pub(super) allowed_hosts: AllowedHosts,
}

/// A folder that is replaced by a private copy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CopiedFolder {
    /// Names its changes in the run folder and in snapshots.
    pub name: String,
    /// The user's folder.
    pub path: PathBuf,
    /// What the folder is for.
    pub kind: CopyKind,
}

/// What a copied folder is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CopyKind {
    /// The project. A run needs this copy, and keeps its changes if it is not valid.
    Project,
    /// Caches and temporary files. Where no copy can be made, the folder is read-only.
    Scratch,
}

impl SandboxRules {
    /// The rules for a system, with the texts of its plan's settings.
    ///
    /// # Errors
    /// If an allowed path does not exist.
    pub fn new(
        system: &DeploymentInfo,
        settings: &[(String, String)],
        run_folder: &Path,
    ) -> Result<SandboxRules, RunError> {
        let mut rules = SandboxRules {
            run_folder: run_folder.canonicalize()?,
            allowed: system.allowed_paths.resolve()?,
            copied: Vec::new(),
            allowed_paths: system.allowed_paths.clone(),
            allowed_hosts: system.allowed_hosts.clone(),
        };
        for (index, path) in project_folders(settings, &std::env::current_dir()?).into_iter().enumerate() {
            let name = if index == 0 { "project".into() } else { format!("project-{}", index + 1) };
            rules.add(CopiedFolder { name, path, kind: CopyKind::Project });
        }
        for (name, path) in [("tmp", "/tmp"), ("var-tmp", "/var/tmp"), ("shm", "/dev/shm")] {
            rules.add_scratch(name, Path::new(path));
        }
        for (name, variable) in [("home", "HOME"), ("cache", "XDG_CACHE_HOME"), ("tmpdir", "TMPDIR")] {
            std::env::var_os(variable).iter().for_each(|path| rules.add_scratch(name, Path::new(path)));
        }
        Ok(rules)
    }

    /// Adds a copy of a user's home folder. Java finds it in `/etc/passwd`, whatever `HOME` says.
    pub fn add_home_of(&mut self, user: &User) {
        user.own_home().iter().for_each(|home| self.add_scratch(&format!("home-of-{}", user.name()), home));
    }

    /// Adds a copy of a folder for caches or temporary files, if it exists.
    pub fn add_scratch(&mut self, name: &str, path: &Path) {
        if let Some(path) = path.canonicalize().ok().filter(|path| path.is_dir() && path.parent().is_some()) {
            self.add(CopiedFolder { name: name.into(), path, kind: CopyKind::Scratch });
        }
    }

    /// A project gets its own copy even inside another folder, because its changes are kept.
    fn add(&mut self, folder: CopiedFolder) {
        let is_copied = self.copied.iter().any(|known| folder.path.starts_with(&known.path));
        if !is_copied && !self.is_shared(&folder.path) {
            self.copied.retain(|known| known.kind == CopyKind::Project || !known.path.starts_with(&folder.path));
            self.copied.push(folder);
        }
    }

    /// The paths that programs really change.
    pub fn shared(&self) -> impl Iterator<Item = &PathBuf> {
        self.allowed.iter().chain([&self.run_folder])
    }

    /// Whether a path is at or below one of those.
    pub(super) fn is_shared(&self, path: &Path) -> bool {
        self.shared().any(|shared| path.starts_with(shared))
    }

    /// Whether the plan has opened the whole machine.
    pub fn allows_all_files(&self) -> bool {
        self.is_shared(Path::new("/"))
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub fn rules(allowed: &[&Path]) -> SandboxRules {
        SandboxRules {
            run_folder: "/run-folder".into(),
            allowed: allowed.iter().map(PathBuf::from).collect(),
            copied: Vec::new(),
            allowed_paths: AllowedPaths::default(),
            allowed_hosts: AllowedHosts::default(),
        }
    }

    /// The first folder is the project.
    fn copied(folders: &[&str], allowed: &[&str]) -> String {
        let mut rules = rules(&Vec::from_iter(allowed.iter().map(Path::new)));
        for (index, path) in folders.iter().enumerate() {
            let kind = if index == 0 { CopyKind::Project } else { CopyKind::Scratch };
            rules.add(CopiedFolder { name: String::new(), path: path.into(), kind });
        }
        Vec::from_iter(rules.copied.iter().map(|folder| folder.path.display().to_string())).join(" ")
    }

    #[test]
    fn each_file_is_in_one_copy_unless_the_plan_allows_it() {
        assert_eq!(copied(&["/home/a/shop", "/tmp", "/home/a", "/home/a/.cache"], &[]), "/home/a/shop /tmp /home/a");
        assert_eq!(copied(&["/home/a", "/home/a"], &[]), "/home/a");
        assert_eq!(copied(&["/shop", "/scratch/home", "/scratch"], &[]), "/shop /scratch");
        assert_eq!(copied(&["/home/a/shop", "/tmp", "/home/a"], &["/home/a"]), "/tmp");
        assert_eq!(copied(&["/shop", "/tmp"], &["/shop/uploads"]), "/shop /tmp");
        assert_eq!(copied(&["/shop", "/tmp"], &["/"]), "");
    }
}
