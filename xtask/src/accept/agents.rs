//! Runs `agents.py` beside five throwaway hosts. It needs root, libfaketime and Redis.

use super::Acceptance;
use crate::{root, step, text};

pub fn run(acceptance: &mut Acceptance) -> Result<(), String> {
    let [with_hosts, script, assize] =
        ["examples/hosts/with-hosts", "xtask/src/accept/agents.py", "target/release/assize"]
            .map(|path| text(&root().join(path)));
    let folder = text(&acceptance.folder("work")?);
    let runs = acceptance.runs.to_string();
    let mut arguments = vec!["5", "python3", &script, &assize, &folder, &runs];
    arguments.extend(acceptance.parts.iter().map(String::as_str));
    step(&with_hosts, &arguments, &[])
}
