//! Collects a `.proto` file and its imports into one text, the bundle, to send to load agents.

use std::path::{Path, PathBuf};

use base::io_error::at;

/// Precedes each file's name and each file's content in a bundle.
const SEPARATOR: char = '\u{1e}';
const MAX_BUNDLE_BYTES: u64 = 16 << 20;

/// Reads a file and all that it imports. Imports are looked for in `folders`, then beside the file
/// and above it. One that is not found is left to the compiler, which has Google's well-known
/// types. The file may be a bundle itself.
///
/// # Errors
/// If a file cannot be read, or they are too large.
pub fn bundle(file: &Path, folders: &[PathBuf]) -> Result<String, String> {
    let first = read(file)?;
    if first.starts_with(SEPARATOR) {
        return Ok(first);
    }
    let full = std::fs::canonicalize(file).unwrap_or_else(|_| file.into());
    let folders: Vec<&Path> = folders.iter().map(PathBuf::as_path).chain(full.ancestors().skip(1)).collect();
    let mut files = vec![(file.file_name().unwrap_or_default().to_string_lossy().into_owned(), first)];
    let mut bundle = String::new();
    let mut next = 0;
    while let Some((name, text)) = files.get(next).cloned() {
        bundle.extend([&SEPARATOR.to_string(), &*name, &SEPARATOR.to_string(), &text.replace(SEPARATOR, " ")]);
        if bundle.len() as u64 > MAX_BUNDLE_BYTES {
            return Err(too_large(file));
        }
        for import in imports(&text) {
            let path = folders.iter().map(|folder| folder.join(import)).find(|path| path.is_file());
            if let Some(path) = path.filter(|_| files.iter().all(|(name, _)| name != import)) {
                files.push((import.to_string(), read(&path)?));
            }
        }
        next += 1;
    }
    Ok(bundle)
}

/// The names and contents of the files in a bundle, the named file first.
pub fn unbundle(bundle: &str) -> Vec<(&str, &str)> {
    let mut parts = bundle.split(SEPARATOR).skip(1);
    std::iter::from_fn(|| Some((parts.next()?, parts.next()?))).collect()
}

fn read(file: &Path) -> Result<String, String> {
    if file.metadata().is_ok_and(|it| it.len() > MAX_BUNDLE_BYTES) {
        return Err(too_large(file));
    }
    base::text::read(file).map_err(|error| at(file, error).to_string())
}

fn too_large(file: &Path) -> String {
    format!("`{}` and its imports have more than {} MiB", file.display(), MAX_BUNDLE_BYTES >> 20)
}

/// Every quoted name that ends in `.proto`. A false match in a comment is harmless.
fn imports(text: &str) -> impl Iterator<Item = &str> {
    text.split(['"', '\'']).filter(|word| word.ends_with(".proto") && !word.contains('\n'))
}
