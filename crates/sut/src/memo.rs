//! What a search finds out once for all its runs: the output of Compose, the ids of images, versions.
//!
//! Each run is a child process. The answers may have secrets, so they are in a file in memory, which
//! ends with the search. Outside a search nothing is remembered.

use std::fs::File;
use std::hash::Hash;
use std::io::{self, Write as _};
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::FileExt as _;
use std::sync::{Arc, LazyLock, Mutex, Weak};

use base::Fingerprint;
use base::thread::lock;
use rustix::fs::{MemfdFlags, OFlags};
use serde::Serialize;
use serde::de::DeserializeOwned;

const VARIABLE: &str = "ASSIZE_SEARCH";

/// The memo of a search in this process.
static OWN: Mutex<Weak<File>> = Mutex::new(Weak::new());

/// The memo of the search whose run this process is. The programs of the run get the variable too.
static INHERITED: LazyLock<Option<Arc<File>>> = LazyLock::new(|| {
    let of_parent = format!("/proc/{}/fd/", std::os::unix::process::parent_id());
    let path = std::env::var(VARIABLE).ok().filter(|path| path.starts_with(&of_parent))?;
    File::options().read(true).append(true).open(path).ok().map(Arc::new)
});

/// Answers are remembered while this lives.
#[derive(Debug)]
pub struct SearchMemo(Arc<File>);

impl SearchMemo {
    /// Begins with an empty memo.
    ///
    /// # Errors
    /// If the file cannot be made.
    pub fn begin() -> io::Result<SearchMemo> {
        let file = Arc::new(File::from(rustix::fs::memfd_create("memo", MemfdFlags::CLOEXEC)?));
        rustix::fs::fcntl_setfl(&file, OFlags::APPEND)?;
        *lock(&OWN) = Arc::downgrade(&file);
        Ok(SearchMemo(file))
    }

    /// The environment variable that makes a child process a run of this search.
    pub fn variable(&self) -> (String, String) {
        (VARIABLE.into(), format!("/proc/{}/fd/{}", std::process::id(), self.0.as_raw_fd()))
    }
}

/// Whether a search has started this process, and shares its memo.
pub fn is_inherited() -> bool {
    INHERITED.is_some()
}

/// The answer that the search has for a question, or else that of `find`.
///
/// # Errors
/// Those of `find`, which are not remembered.
pub fn try_remember<T: Serialize + DeserializeOwned, E>(
    question: impl Hash,
    find: impl FnOnce() -> Result<T, E>,
) -> Result<T, E> {
    let own = lock(&OWN).upgrade();
    let Some(file) = own.or_else(|| INHERITED.clone()) else { return find() };
    let key = format!("{:016x} ", Fingerprint::of(&question));
    if let Some(answer) = look_up(&file, &key) {
        return Ok(answer);
    }
    let answer = find()?;
    if let Ok(json) = serde_json::to_string(&answer) {
        // One write, so that the lines of two runs do not mix.
        let _ = (&*file).write_all(format!("{key}{json}\n").as_bytes());
    }
    Ok(answer)
}

/// As [`try_remember`], for a question that always has an answer.
pub fn remember<T: Serialize + DeserializeOwned>(question: impl Hash, find: impl FnOnce() -> T) -> T {
    let Ok(answer) = try_remember(question, || Ok::<T, std::convert::Infallible>(find()));
    answer
}

fn look_up<T: DeserializeOwned>(file: &File, key: &str) -> Option<T> {
    let mut lines = vec![0; file.metadata().ok()?.len() as usize];
    file.read_exact_at(&mut lines, 0).ok()?;
    let answer = lines.split(|byte| *byte == b'\n').find_map(|line| line.strip_prefix(key.as_bytes()))?;
    serde_json::from_slice(answer).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answers_are_remembered_only_during_a_search() {
        let memo = SearchMemo::begin().unwrap();
        assert_eq!(try_remember("a", || Err::<u8, _>("not yet")), Err("not yet"));
        assert_eq!([remember("a", || 1), remember("a", || 2), remember("b", || 3)], [1, 1, 3]);
        drop(memo);
        assert_eq!([remember("a", || 4), remember("a", || 5)], [4, 5]);
    }
}
