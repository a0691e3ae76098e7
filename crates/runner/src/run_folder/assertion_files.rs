//! The files to which programs write their assertions through the Antithesis SDKs.

use std::fs;
use std::io;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use base::NodeId;

/// The variable that names the SDK's output file.
pub const ASSERTION_VARIABLE: &str = "ANTITHESIS_SDK_LOCAL_OUTPUT";

pub(crate) const ASSERTION_FOLDER: &str = "assertions";
/// A file of the run folder that says why assertions may be missing, if the run knows a reason.
pub(crate) const MISSING_ASSERTIONS: &str = "missing-assertions.txt";
/// The C++ SDK sets this mode on its file. We create files with another, to detect that SDK.
pub(crate) const CPP_SDK_MODE: u32 = 0o644;

/// Creates the output file for one start of a node's program. Returns its path below the run folder.
///
/// # Errors
/// If the run folder cannot be written.
pub fn create_assertion_file(run_folder: &Path, node: NodeId) -> io::Result<PathBuf> {
    fs::create_dir_all(run_folder.join(ASSERTION_FOLDER))?;
    let mut start = 0;
    loop {
        start += 1;
        let path = Path::new(ASSERTION_FOLDER).join(format!("{node}.{start}.jsonl"));
        match fs::File::options().write(true).create_new(true).mode(0o600).open(run_folder.join(&path)) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            file => {
                // The node may run as another user, who then owns its data.
                let file = file?;
                let data = run_folder.join("nodes").join(node.to_string()).join("data");
                let _ = fs::metadata(data).and_then(|data| std::os::unix::fs::fchown(&file, Some(data.uid()), None));
                return Ok(path);
            }
        }
    }
}
