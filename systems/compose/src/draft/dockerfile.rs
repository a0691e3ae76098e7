//! Reads what the Dockerfile of a service says about its program. Variables are not expanded.

use std::collections::BTreeMap;
use std::path::Path;

use serde_json::Value;

/// A larger file is no Dockerfile, and no configuration of a proxy.
const MAX_FILE_BYTES: u64 = 1 << 20;

/// The stage that a service runs, with what it inherits from earlier ones.
#[derive(Clone, Default)]
pub(super) struct BuildStage {
    pub base_image: String,
    pub exposed: Vec<u16>,
    pub entrypoint: Value,
    pub command: Value,
}

impl BuildStage {
    /// From the setting `build`. Empty if there is no Dockerfile to read.
    pub fn from_build(build: &Value) -> BuildStage {
        let name = build["dockerfile"].as_str().unwrap_or("Dockerfile");
        let from_file = || read_small_file(&Path::new(build["context"].as_str()?).join(name));
        let text = build["dockerfile_inline"].as_str().map(String::from).or_else(from_file);
        BuildStage::parse(&text.unwrap_or_default(), build["target"].as_str())
    }

    fn parse(text: &str, target: Option<&str>) -> BuildStage {
        let lines = Vec::from_iter(text.lines().map(str::trim).filter(|line| !line.starts_with('#')));
        let text = lines.join("\n").replace("\\\n", " ");
        let mut earlier = BTreeMap::new();
        let mut name = None;
        let mut stage = BuildStage::default();
        for (instruction, arguments) in text.lines().filter_map(|line| line.split_once(char::is_whitespace)) {
            let mut words = arguments.split_whitespace().filter(|word| !word.starts_with("--"));
            let command = || serde_json::from_str(arguments).unwrap_or_else(|_| Value::from(arguments));
            match instruction.to_uppercase().as_str() {
                "FROM" if name.is_some() && name == target => break,
                "FROM" => {
                    earlier.insert(name, stage);
                    let base = words.next().unwrap_or_default();
                    let fresh = BuildStage { base_image: base.into(), ..BuildStage::default() };
                    stage = earlier.get(&Some(base)).cloned().unwrap_or(fresh);
                    name = words.nth(1);
                }
                "EXPOSE" => {
                    stage.exposed.extend(words.filter_map(|it| super::ports::parse(it.trim_end_matches("/tcp"))))
                }
                "ENTRYPOINT" => stage.entrypoint = command(),
                "CMD" => stage.command = command(),
                _ => {}
            }
        }
        stage
    }
}

/// The text of a regular file. Compose has made the paths of local files absolute.
pub(super) fn read_small_file(path: &Path) -> Option<String> {
    let metadata = path.metadata().ok()?;
    if !path.is_absolute() || !metadata.is_file() || !(1..=MAX_FILE_BYTES).contains(&metadata.len()) {
        return None;
    }
    Some(String::from_utf8_lossy(&std::fs::read(path).ok()?).trim_start_matches('\u{feff}').to_string())
}
