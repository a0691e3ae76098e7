//! The snapshots that assize makes by itself, in the user's cache.
//!
//! Each has a folder `KEY` and a file `KEY.lock`. Runs hold that lock shared. Whoever makes or removes
//! the snapshot holds it alone, and works in `KEY.partial`, so a kill never leaves half a snapshot.

use std::fs::{self, File, TryLockError};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use base::io_error::at;
use sut::RunError;

use crate::stop::Stop;

/// Beyond this, the snapshots that were not used for longest are removed.
const MAX_BYTES: u64 = 8 << 30;
const RETRY_PAUSE: Duration = Duration::from_millis(50);
/// The file in a snapshot that has its bytes on disk.
const SIZE_FILE: &str = "size";

/// The cache of this user. Any number of processes can use it at once.
pub struct SnapshotCache {
    folder: PathBuf,
    max_bytes: u64,
}

/// A snapshot, which nobody removes while this lives.
pub struct CachedSnapshot {
    path: PathBuf,
    lock: File,
}

impl SnapshotCache {
    /// `assize/snapshots` in `XDG_CACHE_HOME`, or in `~/.cache`. `None` if neither is known.
    pub fn of_user() -> Option<SnapshotCache> {
        let variable = |name| std::env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
        let caches = variable("XDG_CACHE_HOME").or_else(|| Some(variable("HOME")?.join(".cache")))?;
        Some(SnapshotCache { folder: caches.join("assize/snapshots"), max_bytes: MAX_BYTES })
    }

    /// The snapshot with this key. Unless it `is_current`, one process makes it while the others wait:
    /// `make` gets a path for its work, and returns the folder below it that is to be kept.
    ///
    /// # Errors
    /// Those of `make`; if the snapshot is too large, the cache cannot be written, or the user stops.
    pub fn find_or_make(
        &self,
        key: u64,
        stop: &Stop,
        is_current: &dyn Fn(&Path) -> bool,
        make: &mut dyn FnMut(&Path) -> Result<PathBuf, RunError>,
    ) -> Result<CachedSnapshot, RunError> {
        fs::DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(&self.folder)
            .map_err(|error| at(&self.folder, error))?;
        let path = self.folder.join(format!("{key:016x}"));
        let mut is_new = false;
        while !stop.is_set() {
            if let Some(snapshot) = CachedSnapshot::lock(&path, File::try_lock_shared)?
                && path.exists()
                && (is_new || is_current(&path))
            {
                snapshot.lock.set_modified(SystemTime::now())?;
                return Ok(snapshot);
            }
            match CachedSnapshot::lock(&path, File::try_lock)? {
                Some(_) if path.exists() && is_current(&path) => {}
                Some(snapshot) => {
                    snapshot.remove_files()?;
                    self.store(&snapshot, &make(&snapshot.scratch())?)?;
                    is_new = true;
                }
                None => std::thread::sleep(RETRY_PAUSE),
            }
        }
        Err(RunError::Interrupted { folder: path.display().to_string() })
    }

    /// Removes all snapshots that no run uses, and returns their number.
    ///
    /// # Errors
    /// If a file cannot be removed.
    pub fn empty(&self) -> io::Result<usize> {
        self.shrink_to(0)
    }

    fn store(&self, snapshot: &CachedSnapshot, made: &Path) -> Result<(), RunError> {
        let size = disk_usage(made).max(1);
        if size > self.max_bytes {
            snapshot.remove_files()?;
            let text =
                format!("a build, or the disks after a first start, may have at most {} GiB", self.max_bytes >> 30);
            return Err(RunError::Unavailable(text));
        }
        self.shrink_to(self.max_bytes - size)?;
        fs::write(made.join(SIZE_FILE), size.to_string())?;
        fs::rename(made, &snapshot.path).map_err(|error| at(&snapshot.path, error))?;
        Ok(remove_tree(&snapshot.scratch())?)
    }

    /// Also removes what killed runs have left. Returns how many snapshots it has removed.
    fn shrink_to(&self, max_bytes: u64) -> io::Result<usize> {
        let entries = fs::read_dir(&self.folder).into_iter().flatten().flatten().map(|entry| entry.path());
        let mut locks = Vec::from_iter(entries.filter(|path| path.extension().is_some_and(|it| it == "lock")));
        locks.sort_by_cached_key(|lock| lock.metadata().and_then(|it| it.modified()).ok());
        let mut total: u64 = locks.iter().filter_map(|lock| stored_size(&lock.with_extension(""))).sum();
        let mut removed = 0;
        for lock in locks {
            let Some(snapshot) = CachedSnapshot::lock(&lock.with_extension(""), File::try_lock)? else { continue };
            let size = stored_size(&snapshot.path);
            remove_tree(&snapshot.scratch())?;
            if total > max_bytes || size.is_none() {
                snapshot.remove_files()?;
                fs::remove_file(lock)?;
                total = total.saturating_sub(size.unwrap_or(0));
                removed += usize::from(size.is_some());
            }
        }
        Ok(removed)
    }
}

impl CachedSnapshot {
    /// Its folder.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// `None` if another process has the lock, or has just removed it.
    fn lock(path: &Path, try_lock: fn(&File) -> Result<(), TryLockError>) -> io::Result<Option<CachedSnapshot>> {
        let file = path.with_extension("lock");
        let lock =
            File::options().create(true).read(true).append(true).open(&file).map_err(|error| at(&file, error))?;
        match try_lock(&lock) {
            Ok(()) if lock.metadata()?.nlink() > 0 => Ok(Some(CachedSnapshot { path: path.into(), lock })),
            Ok(()) | Err(TryLockError::WouldBlock) => Ok(None),
            Err(TryLockError::Error(error)) => Err(at(&file, error)),
        }
    }

    fn scratch(&self) -> PathBuf {
        self.path.with_extension("partial")
    }

    fn remove_files(&self) -> io::Result<()> {
        remove_tree(&self.scratch())?;
        if self.path.exists() {
            fs::rename(&self.path, self.scratch())?;
        }
        remove_tree(&self.scratch())
    }
}

fn stored_size(snapshot: &Path) -> Option<u64> {
    fs::read_to_string(snapshot.join(SIZE_FILE)).ok()?.parse().ok()
}

fn disk_usage(path: &Path) -> u64 {
    const BLOCK_BYTES: u64 = 512;
    let Ok(metadata) = path.symlink_metadata() else { return 0 };
    let mut bytes = metadata.blocks() * BLOCK_BYTES;
    if metadata.is_dir() {
        bytes += fs::read_dir(path).into_iter().flatten().flatten().map(|entry| disk_usage(&entry.path())).sum::<u64>();
    }
    bytes
}

/// As `rm -rf`, also for folders that a node has made read-only.
fn remove_tree(path: &Path) -> io::Result<()> {
    let Ok(metadata) = path.symlink_metadata() else { return Ok(()) };
    if !metadata.is_dir() {
        return fs::remove_file(path).map_err(|error| at(path, error));
    }
    fs::set_permissions(path, fs::Permissions::from_mode(0o700))?;
    fs::read_dir(path)?.try_for_each(|entry| remove_tree(&entry?.path()))?;
    fs::remove_dir(path).map_err(|error| at(path, error))
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};

    use super::*;

    /// Counts in `made` if it has to make the snapshot, which takes 100 kB.
    fn find(cache: &SnapshotCache, key: u64, made: &AtomicU32) -> Result<CachedSnapshot, RunError> {
        cache.find_or_make(key, &Stop::default(), &|path| !path.join("stale").exists(), &mut |scratch| {
            assert!(!scratch.exists());
            made.fetch_add(1, Ordering::Relaxed);
            fs::create_dir_all(scratch.join("disks"))?;
            let mut rng = base::Seed(key).rng();
            fs::write(scratch.join("disks/data"), Vec::from_iter((0..100_000).map(|_| rng.next_u64() as u8)))?;
            std::thread::sleep(RETRY_PAUSE);
            Ok(scratch.join("disks"))
        })
    }

    #[test]
    fn runs_at_once_make_a_snapshot_once_and_again_when_it_is_stale() {
        let folder = tempfile::tempdir().unwrap();
        let cache = SnapshotCache { folder: folder.path().join("cache"), max_bytes: MAX_BYTES };
        let made = AtomicU32::new(0);
        for expected in 1..=2 {
            base::thread::scope(|scope| {
                for _ in 0..4 {
                    scope.spawn(|| assert!(find(&cache, 1, &made).unwrap().path().join("data").exists()));
                }
            });
            assert_eq!(made.load(Ordering::Relaxed), expected);
            let snapshot = find(&cache, 1, &made).unwrap();
            fs::write(snapshot.path().join("stale"), "").unwrap();
            fs::create_dir_all(snapshot.scratch().join("left by a kill")).unwrap();
        }
        assert_eq!(cache.folder.metadata().unwrap().mode() & 0o777, 0o700);
    }

    #[test]
    fn the_oldest_snapshot_that_is_not_in_use_makes_room() {
        let folder = tempfile::tempdir().unwrap();
        let mut cache = SnapshotCache { folder: folder.path().into(), max_bytes: 370_000 };
        let made = AtomicU32::new(0);
        let in_use = find(&cache, 1, &made).unwrap();
        let others = [2, 3, 4].map(|key| find(&cache, key, &made).unwrap().path);
        assert_eq!(others.map(|path| path.exists()), [false, true, true]);
        cache.max_bytes = 1000;
        assert!(find(&cache, 5, &made).is_err());
        assert_eq!(cache.empty().unwrap(), 2);
        assert!(in_use.path().join("data").exists());
    }
}
