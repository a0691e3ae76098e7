//! Reads the `.env` files that programs may load by themselves, so that their secrets can be redacted.

use std::fs;
use std::path::{Path, PathBuf};

use crate::outside::dotenv_variables;

const MAX_FILE_BYTES: u64 = 1 << 20;

/// The variables of a file like `.env` or `test.env`, or of all `.env` and `.env.*` in a folder. A name
/// may come several times. The further lines of a value come with an empty name.
pub fn variables_at(path: &Path) -> Vec<(String, String)> {
    let mut variables = Vec::new();
    for bytes in files_at(path).iter().flat_map(fs::read) {
        for line in String::from_utf8_lossy(&bytes).lines().filter(|line| !line.trim_start().starts_with('#')) {
            // A line of Base64 may end in `=`.
            if line.trim_end_matches(['=', '"', '\'', ' ']).contains('=') {
                variables.extend(dotenv_variables(line));
            } else {
                variables.push((String::new(), line.into()));
            }
        }
    }
    variables
}

fn files_at(path: &Path) -> Vec<PathBuf> {
    let name = |path: &Path| path.file_name().unwrap_or_default().to_string_lossy().into_owned();
    let is_loaded = |path: &PathBuf| name(path) == ".env" || name(path).starts_with(".env.");
    let entries = fs::read_dir(path).into_iter().flatten().flatten();
    let mut files = Vec::from_iter(entries.map(|entry| entry.path()).filter(is_loaded));
    files.extend(Some(path.to_path_buf()).filter(|file| is_loaded(file) || name(file).ends_with(".env")));
    // `.env` may also be a folder of Python, or the pipe of a password manager.
    files.retain(|file| file.metadata().is_ok_and(|it| it.is_file() && it.len() <= MAX_FILE_BYTES));
    files.sort();
    files
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_value_of_each_env_file_is_read() {
        let folder = tempfile::tempdir().unwrap();
        for (name, text) in [(".env", "A=1\nA=2\n# B=3"), (".env.local", "C=\"4\nNQ==\""), ("test.env", "D=6")] {
            fs::write(folder.path().join(name), text).unwrap();
        }
        fs::create_dir(folder.path().join(".env.d")).unwrap();
        let read = |path: &Path| Vec::from_iter(variables_at(path).iter().map(|(name, it)| format!("{name} {it}")));
        assert_eq!(read(folder.path()), ["A 1", "A 2", "C 4", " NQ==\""]);
        assert_eq!(read(&folder.path().join("test.env")), ["D 6"]);
    }
}
