//! Keeps the folders of runs out of built images. With `COPY . /app`, each run would test another image,
//! which would hold the logs and secrets of the earlier ones.
//!
//! Only `.dockerignore` can exclude files with every builder, and it is the user's. So a context that has
//! such folders is built from a copy without them.

use std::fs::{self, File, Metadata, Permissions};
use std::io;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};

use base::io_error::at;
use serde_json::Value;

use crate::compose::copies::resolve_path;

const IGNORE_FILE: &str = ".dockerignore";
const MAX_COPIED_BYTES: u64 = 2 << 30;

/// If the context of a service's `build` has folders of runs, copies the rest to the new folder `copy`,
/// and makes that the context. The caller removes it.
///
/// # Errors
/// A note for the user, if it cannot be copied. `build` is then unchanged.
pub fn exclude_runs_from_build(build: &mut Value, copy: &Path) -> Result<(), String> {
    let Some(root) = build["context"].as_str().and_then(|path| fs::canonicalize(path).ok()) else { return Ok(()) };
    let dockerfile = resolve_path(&root.join(build["dockerfile"].as_str().unwrap_or("Dockerfile")));
    let context = BuildContext::list(&root, &dockerfile);
    let Some(runs) = context.runs.first() else { return Ok(()) };
    context.copy_to(copy).map_err(|error| {
        let ignore_file = root.join(IGNORE_FILE);
        format!("add `{}` to `{}`, or runs may end up in the image ({error})", runs.display(), ignore_file.display())
    })?;
    build["context"] = copy.to_string_lossy().into();
    if build["dockerfile_inline"].is_null() {
        build["dockerfile"] = dockerfile.strip_prefix(&root).unwrap_or(&dockerfile).to_string_lossy().into();
    }
    Ok(())
}

/// What a builder may read, relative to `root`.
struct BuildContext<'a> {
    root: &'a Path,
    /// A folder comes before its content.
    files: Vec<(PathBuf, Metadata)>,
    runs: Vec<PathBuf>,
}

impl<'a> BuildContext<'a> {
    fn list(root: &'a Path, dockerfile: &Path) -> BuildContext<'a> {
        let rules = fs::read_to_string(root.join(IGNORE_FILE)).unwrap_or_default();
        // BuildKit reads this one instead.
        let own_ignore_file = PathBuf::from(format!("{}{IGNORE_FILE}", dockerfile.display()));
        let own_rules = fs::read_to_string(&own_ignore_file).unwrap_or_else(|_| rules.clone());
        let needed = [dockerfile, &own_ignore_file, &root.join(IGNORE_FILE)];
        let mut context = BuildContext { root, files: Vec::new(), runs: Vec::new() };
        let mut pending = vec![PathBuf::new()];
        while let Some(folder) = pending.pop() {
            for entry in root.join(&folder).read_dir().into_iter().flatten().flatten() {
                let path = folder.join(entry.file_name());
                let is_needed = needed.iter().any(|file| file.starts_with(entry.path()));
                if !is_needed && is_surely_ignored(&path, &rules) && is_surely_ignored(&path, &own_rules) {
                    continue;
                }
                if !is_needed && sut::holds_runs(&entry.path()) {
                    context.runs.push(path);
                } else if let Ok(file) = entry.metadata() {
                    pending.extend(file.is_dir().then(|| path.clone()));
                    context.files.push((path, file));
                }
            }
        }
        context
    }

    fn copy_to(&self, copy: &Path) -> io::Result<()> {
        if self.files.iter().map(|(_, file)| file.len()).sum::<u64>() > MAX_COPIED_BYTES {
            return Err(io::Error::other("the project is too large to copy"));
        }
        fs::create_dir_all(copy)?;
        for (path, file) in &self.files {
            copy_entry(&self.root.join(path), file, &copy.join(path)).map_err(|error| at(path, error))?;
        }
        Ok(())
    }
}

fn copy_entry(from: &Path, file: &Metadata, to: &Path) -> io::Result<()> {
    if file.is_dir() {
        fs::create_dir(to)?;
        // We must be able to fill and remove it.
        fs::set_permissions(to, Permissions::from_mode(file.permissions().mode() | 0o700))
    } else if file.is_symlink() && !from.ends_with(IGNORE_FILE) {
        symlink(from.read_link()?, to)
    } else if from.is_file() {
        fs::copy(from, to)?;
        File::open(to)?.set_modified(file.modified()?)
    } else {
        Ok(())
    }
}

/// Whether a plain line of `.dockerignore` excludes all of a path. This only saves copying: the builder
/// applies all rules to the copy.
pub fn is_surely_ignored(path: &Path, rules: &str) -> bool {
    let mut is_ignored = false;
    for line in rules.lines().filter(|line| !line.starts_with('#')).map(str::trim) {
        let pattern = line.trim_start_matches(['!', ' ']).trim_start_matches("./").trim_matches('/');
        let literal = pattern.split(['*', '?', '[', '\\']).next().unwrap_or_default();
        if line.starts_with('!') {
            is_ignored &= !path.to_string_lossy().starts_with(literal) && !Path::new(literal).starts_with(path);
        } else if let Some(name) = pattern.strip_prefix("**/") {
            is_ignored |= path.ends_with(name);
        } else {
            is_ignored |= pattern == "*" || (pattern == literal && path == Path::new(pattern));
        }
    }
    is_ignored
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_context_is_copied_without_runs_unless_they_are_ignored() {
        let folder = tempfile::tempdir().unwrap();
        let root = folder.path().join("shop");
        let copy = folder.path().join("copy");
        let files = ["ci/Dockerfile", "src/runs/list.py", "lib/kept", "web/node_modules/a", "out/explore/summary"];
        for file in files.map(|file| root.join(file)) {
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, "").unwrap();
        }
        symlink("20270101-120000-plan-1", root.join("out/explore/latest")).unwrap();
        let mut build = serde_json::json!({ "context": root, "dockerfile": "ci/Dockerfile" });

        fs::write(root.join(IGNORE_FILE), "/out/\n").unwrap();
        exclude_runs_from_build(&mut build, &copy).unwrap();
        assert!(!copy.exists());

        fs::write(root.join(IGNORE_FILE), "ci\nlib\n**/node_modules\n!lib/k*\n").unwrap();
        exclude_runs_from_build(&mut build, &copy).unwrap();
        assert_eq!(build, serde_json::json!({ "context": copy, "dockerfile": "ci/Dockerfile" }));
        assert_eq!(files.map(|file| copy.join(file).exists()), [true, true, true, false, false]);
    }
}
