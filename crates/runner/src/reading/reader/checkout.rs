//! Lets the stored plan of a run use the files of the checkout in which it is run again. From any
//! other folder, it keeps its full paths.

use std::path::Path;

use plan::Document;

use super::paths::{CURRENT_DIR, edit_paths, is_name_character, relative_to};
use crate::registry::Registry;
use crate::run_folder::origin;

/// If `plan` is that of a run in another checkout, writes the paths of that one with `{current_dir}`.
pub(super) fn relocate(document: &mut Document, plan: &str, registry: &Registry) {
    let Some(original) = origin::working_folder(Path::new(plan)) else { return };
    let Ok(current) = std::env::current_dir() else { return };
    if original == current {
        return;
    }
    let folders = project_folders(&original, &current);
    let Some(&root) = folders.last() else { return };
    let mut has_named_file = false;
    edit_paths(document, registry, |_, text, kind| {
        let relative = relative_to(text, root, &original, kind);
        has_named_file |= relative_paths(&relative).any(|path| current.join(path).is_file());
    });
    if !has_named_file && !may_be_copy(&original, &current) {
        return;
    }
    for folder in folders {
        edit_paths(document, registry, |source, text, kind| {
            let relative = relative_to(text, folder, &original, kind);
            // What lies above the working folder need not be a part of the project.
            let mut above = relative_paths(&relative).filter(|path| path.starts_with(".."));
            if source == plan && above.all(|path| current.join(path).exists()) {
                text.clone_from(&relative);
            }
        });
    }
}

/// The original working folder, and those above it through which both checkouts have the same path:
/// for `/ci/shop/tests` and `/mine/tests`, also `/ci/shop`.
fn project_folders<'a>(original: &'a Path, current: &Path) -> Vec<&'a Path> {
    let same_names = original.iter().rev().zip(current.iter().rev()).take_while(|(a, b)| a == b).count();
    original.ancestors().take(same_names + 1).filter(|folder| folder.parent().is_some()).collect()
}

/// The path behind each `{current_dir}`.
fn relative_paths(text: &str) -> impl Iterator<Item = &Path> {
    let ends_path = |c: char| c != '/' && !is_name_character(c);
    let paths = text.split(CURRENT_DIR).skip(1).filter_map(move |rest| rest.split(ends_path).next());
    paths.map(|path| Path::new(path.trim_start_matches('/')))
}

/// Whether the original folder is gone, or the current one has most of its names.
fn may_be_copy(original: &Path, current: &Path) -> bool {
    let Ok(entries) = original.read_dir() else { return true };
    let names = Vec::from_iter(entries.flatten().map(|entry| entry.file_name()));
    let shared = names.iter().filter(|name| current.join(name).exists()).count();
    shared * 2 > names.len()
}
