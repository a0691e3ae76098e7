//! Gives programs with the C++ Antithesis SDK a pseudo-terminal for their assertions.
//!
//! That SDK never flushes its `FILE`, so a kill loses its last lines. C libraries write to a terminal
//! line by line. Other programs keep the plain file, because the Go SDK gives up on one that it
//! cannot truncate.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read};
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, Receiver};
use std::time::Duration;

use rustix::pty::{self, OpenptFlags};
use sut::NodeSpec;

/// The prefix of the SDK's error messages, which is in every program that uses it.
const SDK_MARK: &[u8] = b"[* antithesis-sdk-cpp *]";
/// The distribution's programs are not searched.
const INSTALLED: [&str; 3] = ["/usr/bin", "/usr/sbin", "/usr/lib"];
/// How long the last lines may take to reach the file.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);

/// The terminals of a run. Dropping it waits for their last lines.
#[derive(Default)]
pub(crate) struct AssertionTerminals {
    /// For each file that was searched, whether it has the SDK.
    searched: BTreeMap<PathBuf, bool>,
    /// By node and index of the program, so that a restart frees the terminal of the previous start.
    open: BTreeMap<(base::NodeId, usize), Terminal>,
}

impl AssertionTerminals {
    /// The path to which a program writes assertions: `file`, or a terminal that is copied to it.
    pub(crate) fn output(&mut self, program: (base::NodeId, usize), spec: &NodeSpec, file: PathBuf) -> PathBuf {
        // Without a terminal, the oracle reports that assertions may be missing.
        let Some(Ok((terminal, path))) = self.names_sdk(spec).then(|| Terminal::open(&file)) else { return file };
        self.open.insert(program, terminal);
        path
    }

    /// Whether a word of the command is a program with the SDK.
    fn names_sdk(&mut self, spec: &NodeSpec) -> bool {
        let program = spec.program.to_string_lossy();
        let texts = spec.args.iter().map(String::as_str).chain([&*program]);
        // Quoted and escaped paths may have spaces.
        let texts: Vec<String> = texts.map(|text| text.replace("\\ ", "\0")).collect();
        let words = texts.iter().flat_map(|text| {
            text.split(['\'', '"']).chain(text.split(|c: char| c.is_whitespace() || "'\"=;&|()".contains(c)))
        });
        let path = spec.env.iter().find(|(name, _)| name == "PATH").map(|(_, path)| path.into());
        let path = path.or_else(|| std::env::var_os("PATH")).unwrap_or_default();
        let folders: Vec<PathBuf> = std::env::split_paths(&path).chain([spec.dir.clone()]).collect();
        let files = words.flat_map(|word| folders.iter().map(move |folder| folder.join(word.replace('\0', " "))));
        let current_exe = std::env::current_exe().unwrap_or_default();
        files
            .filter(|file| file.metadata().is_ok_and(|file| file.is_file() && file.mode() & 0o111 != 0))
            .filter_map(|file| file.canonicalize().ok())
            .filter(|file| *file != current_exe && !INSTALLED.iter().any(|folder| file.starts_with(folder)))
            .any(|file| *self.searched.entry(file).or_insert_with_key(|file| has_sdk(file).unwrap_or(false)))
    }
}

fn has_sdk(program: &Path) -> io::Result<bool> {
    let mut file = File::open(program)?;
    let mut bytes = Vec::new();
    while file.by_ref().take(1 << 20).read_to_end(&mut bytes)? > 0 {
        if memchr::memmem::find(&bytes, SDK_MARK).is_some() {
            return Ok(true);
        }
        bytes.drain(..bytes.len().saturating_sub(SDK_MARK.len()));
    }
    Ok(false)
}

struct Terminal {
    /// The slave side, which the program writes to. Copying continues while it is open.
    device: Option<OwnedFd>,
    copied: Receiver<()>,
}

impl Terminal {
    fn open(file: &Path) -> io::Result<(Terminal, PathBuf)> {
        let flags = OpenptFlags::RDWR | OpenptFlags::NOCTTY | OpenptFlags::CLOEXEC;
        let master = pty::openpt(flags)?;
        let mut file = File::options().append(true).open(file)?;
        pty::unlockpt(&master)?;
        let device = pty::ioctl_tiocgptpeer(&master, flags)?;
        let path = std::fs::read_link(format!("/proc/self/fd/{}", device.as_raw_fd()))?;
        // The SDK changes its mode, which only the owner may do.
        std::os::unix::fs::fchown(&device, Some(file.metadata()?.uid()), None)?;
        let (done, copied) = mpsc::channel();
        base::thread::Builder::named("assertions").spawn(move || {
            // It ends with an error when the other end is closed.
            let _ = io::copy(&mut File::from(master), &mut file);
            let _ = done.send(());
        })?;
        Ok((Terminal { device: Some(device), copied }, path))
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        self.device = None;
        let _ = self.copied.recv_timeout(DRAIN_TIMEOUT);
    }
}
