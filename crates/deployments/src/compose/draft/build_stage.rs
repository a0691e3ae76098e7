//! Reads what the Dockerfile of a service says about its program.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::compose::dockerfile::Dockerfile;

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
        let dockerfile = Dockerfile::from_build(build);
        let target = build["target"].as_str();
        let mut earlier = BTreeMap::new();
        let mut name = None;
        let mut stage = BuildStage::default();
        for (instruction, arguments) in dockerfile.instructions() {
            let mut words = arguments.split_whitespace().filter(|word| !word.starts_with("--"));
            let command = || serde_json::from_str(arguments).unwrap_or_else(|_| Value::from(arguments));
            match instruction.as_str() {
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
