//! Quotes the nodes' logs. A response seldom says why the application does not work.

use std::path::PathBuf;

use base::NodeId;
use runner::folder::short_path;
use runner::{ScriptInput, logs};

/// Where the logs of a run are.
pub(crate) struct NodeLogs {
    files: Vec<(NodeId, PathBuf)>,
    /// So many of the first nodes serve the clients.
    serving: usize,
}

impl NodeLogs {
    pub fn new(input: &ScriptInput<'_>) -> NodeLogs {
        let with_file = |node| (node, input.folder.file(&format!("nodes/{node}/log")));
        let files = NodeId::all(input.system.nodes()).map(with_file).collect();
        NodeLogs { files, serving: input.system.info().serving_nodes() }
    }

    /// A suffix for an error: the exceptions of all nodes, since a proxy may stand in front of the
    /// application, and the last lines of those that serve.
    pub fn quote(&self) -> String {
        let mut text = String::new();
        for (index, (node, file)) in self.files.iter().enumerate() {
            let exceptions = logs::check_node(*node, file, None, |_, _| false);
            let mut lines = exceptions.map(|finding| finding.evidence).unwrap_or_default();
            if index < self.serving {
                lines.extend(logs::tails("", file));
            } else if lines.is_empty() {
                continue;
            }
            text += &format!("\nthe log of {node} is {}", short_path(file));
            text.extend(lines.iter().map(|line| format!("\n  {}", line.to_string().trim_start())));
        }
        text
    }
}
