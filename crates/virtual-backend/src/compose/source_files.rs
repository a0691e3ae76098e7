//! Gives the project's own files in mounts the same times and inode numbers in every checkout.
//! Services pass those on, as in `Last-Modified` and `ETag`.
//!
//! Generated and installed files keep their real, earlier times. So a build tool never takes an old
//! output for current, and Python still accepts the compiled modules of its packages. So do jars: the JVM
//! refuses its start-up cache if one has another time.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, SystemTime};

use base::Fingerprint;
use deployments::compose::{ComposeProject, resolve_path};
use runner::SdkMount;
use rustix::fs::{AtFlags, CWD, Timespec, Timestamps};
use sut::holds_runs;
use testbed::sandbox::file_copy::{is_folder, sorted_names};
use testbed::sandbox::project::{is_generated, is_installation};
use tracer::World;

use super::disk::{InitialFile, MachineDisk};
use super::service::ServiceSpec;
use crate::checkout::time_of_sources;

#[derive(Default)]
pub(super) struct SourceFiles {
    /// Since the epoch.
    modified: Duration,
    /// Those that are mounted themselves, each with a hash of where a service sees it.
    originals: Vec<(PathBuf, u64)>,
    /// The copies of those in writable mounts.
    copies: Vec<PathBuf>,
}

impl SourceFiles {
    /// Finds those of one machine. `date` is `virtual.date`.
    pub fn find<'a>(
        project: &ComposeProject,
        services: impl Iterator<Item = &'a ServiceSpec>,
        disk: &MachineDisk,
        date: Option<SystemTime>,
    ) -> SourceFiles {
        let checkout = checkout_folder(&resolve_path(project.source.folder()));
        let mut files = SourceFiles { modified: time_of_sources(date), ..SourceFiles::default() };
        for service in services {
            for mount in &service.container.mounts {
                let Some(source) = mount.source.as_deref().map(resolve_path) else { continue };
                // The folder for the SDKs is made before the world, and would show that real time.
                let is_for_sdks = mount.target == Path::new(SdkMount::TARGET);
                let paths = if is_for_sdks { vec![PathBuf::new()] } else { list(&source, &checkout) };
                for relative in paths {
                    let key = Fingerprint::of(&format!("{}:{}", service.name, mount.target.join(&relative).display()));
                    files.originals.push((join(&source, &relative), key));
                }
            }
        }
        for (copy, file) in &disk.files {
            if let InitialFile::Host(source) = file {
                files.copies.extend(list(source, &checkout).iter().map(|relative| join(copy, relative)));
            }
        }
        files
    }

    pub fn pin_originals(&self, world: &mut World) {
        for (path, key) in &self.originals {
            world.pin_host_file(path, *key, SystemTime::UNIX_EPOCH + self.modified);
        }
    }

    /// The tracer numbers the copies anyway.
    pub fn set_times_of_copies(&self) -> io::Result<()> {
        let time = Timespec { tv_sec: self.modified.as_secs().cast_signed(), tv_nsec: 0 };
        let times = Timestamps { last_access: time, last_modification: time };
        for copy in self.copies.iter().filter(|copy| copy.is_file()) {
            rustix::fs::utimensat(CWD, copy, &times, AtFlags::SYMLINK_NOFOLLOW)?;
        }
        Ok(())
    }
}

/// The repository of a Compose file's folder. Without one it is the parent, for mounts like `../app`.
fn checkout_folder(folder: &Path) -> PathBuf {
    let repository = folder.ancestors().find(|it| it.join(".git").exists());
    let parent = folder.parent().filter(|parent| *parent != Path::new("/"));
    repository.or(parent).unwrap_or(folder).into()
}

/// The source files and folders of a mount, relative to it.
fn list(source: &Path, checkout: &Path) -> Vec<PathBuf> {
    let mut within_checkout = source.ancestors().take_while(|it| *it != checkout);
    let is_in_run = source.ancestors().any(|it| it.join("run.json").exists() && holds_runs(it));
    if !source.starts_with(checkout) || is_in_run || within_checkout.any(is_installation) {
        return Vec::new();
    }
    let ignored = sut::memo::remember(("ignored by Git", source), || ignored_by_git(source));
    let mut found = Vec::new();
    let mut pending = vec![PathBuf::new()];
    while let Some(relative) = pending.pop() {
        let path = join(source, &relative);
        if is_folder(&path) {
            let children = sorted_names(&path).into_iter().map(|name| relative.join(name));
            pending.extend(children.filter(|child| !ignored.contains(child) && !is_generated(&source.join(child))));
        }
        if path.extension().is_none_or(|ending| ending != "jar" && ending != "war") {
            found.push(relative);
        }
    }
    found
}

/// By the project's `.gitignore` files, without the caller's own patterns. Empty outside a repository.
fn ignored_by_git(folder: &Path) -> BTreeSet<PathBuf> {
    let mut git = Command::new("git");
    git.args(["ls-files", "-z", "--others", "--ignored", "--directory", "--exclude-per-directory=.gitignore"]);
    let listed = git.current_dir(folder).stdin(Stdio::null()).output().map(|output| output.stdout);
    String::from_utf8_lossy(&listed.unwrap_or_default()).split_terminator('\0').map(PathBuf::from).collect()
}

/// Unlike `Path::join`, it adds no slash to a file if `relative` is empty.
fn join(path: &Path, relative: &Path) -> PathBuf {
    path.iter().chain(relative).collect()
}
