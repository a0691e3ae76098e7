//! Sends the files of the nodes to the controller: their logs while they grow, the rest at the end.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use base::thread::lock;
use load::remote::MessageSender;

use crate::ssh::protocol::FetchScope;

pub(super) struct LogShipper {
    /// It has a folder for each node.
    folder: PathBuf,
    /// How many bytes of each file were sent.
    sent: Mutex<BTreeMap<PathBuf, u64>>,
}

impl LogShipper {
    pub fn new(folder: PathBuf) -> LogShipper {
        LogShipper { folder, sent: Mutex::default() }
    }

    /// Sends the bytes that were appended to the files since the last call.
    pub fn send_new(&self, sender: &MessageSender, scope: FetchScope) -> io::Result<()> {
        let is_wanted = |path: &PathBuf| match scope {
            FetchScope::Logs => path.ends_with("log") || path.ends_with("logs"),
            FetchScope::AllButData => !path.ends_with("data"),
            FetchScope::All => true,
        };
        let mut pending: Vec<PathBuf> =
            entries(&self.folder).flat_map(|node| entries(&node)).filter(is_wanted).collect();
        let mut sent = lock(&self.sent);
        while let Some(path) = pending.pop() {
            // Links are not followed, and a file may be removed at any moment.
            let Ok(metadata) = path.symlink_metadata() else { continue };
            let offset = sent.get(&path).copied();
            if metadata.is_dir() {
                pending.extend(entries(&path));
            } else if metadata.is_file() && offset.is_none_or(|offset| offset < metadata.len()) {
                let name = path.strip_prefix(&self.folder).unwrap_or(&path);
                let offset = crate::ssh::transfer::send(sender, &path, name, offset.unwrap_or(0))?;
                sent.insert(path, offset);
            }
        }
        Ok(())
    }
}

fn entries(folder: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    folder.read_dir().into_iter().flatten().flatten().map(|entry| entry.path())
}
