//! Reads the instructions of a service's Dockerfile. Variables are not expanded.

use std::collections::BTreeSet;
use std::path::Path;

use serde_json::Value;

/// A larger file is no Dockerfile, and no configuration of a proxy.
const MAX_FILE_BYTES: u64 = 1 << 20;

/// A Dockerfile without its comments, with one instruction on each line.
pub(crate) struct Dockerfile(String);

impl Dockerfile {
    /// From the setting `build`. Empty if there is no file to read.
    pub fn from_build(build: &Value) -> Dockerfile {
        let name = build["dockerfile"].as_str().unwrap_or("Dockerfile");
        let from_file = || read_small_file(&Path::new(build["context"].as_str()?).join(name));
        let text = build["dockerfile_inline"].as_str().map(String::from).or_else(from_file).unwrap_or_default();
        let lines = Vec::from_iter(text.lines().map(str::trim).filter(|line| !line.starts_with('#')));
        Dockerfile(lines.join("\n").replace("\\\n", " "))
    }

    /// The name of each instruction, in capitals, and its arguments.
    pub fn instructions(&self) -> impl Iterator<Item = (String, &str)> {
        let lines = self.0.lines().filter_map(|line| line.split_once(char::is_whitespace));
        lines.map(|(name, arguments)| (name.to_uppercase(), arguments))
    }

    /// The images that it begins with or copies from, without its own stages.
    pub fn images(&self) -> BTreeSet<&str> {
        let mut sources = BTreeSet::new();
        let mut stages = BTreeSet::new();
        for (instruction, arguments) in self.instructions() {
            let words = arguments.split_whitespace();
            match instruction.as_str() {
                "FROM" => {
                    let mut words = words.filter(|word| !word.starts_with("--"));
                    sources.extend(words.next());
                    stages.extend(words.nth(1));
                }
                "COPY" => sources.extend(words.filter_map(|word| word.strip_prefix("--from="))),
                _ => {}
            }
        }
        &sources - &stages
    }
}

/// The text of a regular file. Compose has made the paths of local files absolute.
pub(crate) fn read_small_file(path: &Path) -> Option<String> {
    let metadata = path.metadata().ok()?;
    if !path.is_absolute() || !metadata.is_file() || !(1..=MAX_FILE_BYTES).contains(&metadata.len()) {
        return None;
    }
    Some(String::from_utf8_lossy(&std::fs::read(path).ok()?).trim_start_matches('\u{feff}').to_string())
}
