//! Looks about once a second at what each node takes of its machine, and writes it down:
//! `footprints.jsonl` in the run folder.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::{Duration, Instant};

use measure::Footprint;

use crate::deploy::Deployed;
use runner::folder::Lines;
use runner::machine::thread_cpu;

/// How often nodes are looked at.
const PERIOD: Duration = Duration::from_secs(1);
/// Looking takes at most one part in so many of a processor: at nodes of thousands of processes or
/// files it happens less often.
const LEAST_PAUSE: u32 = 100;

/// Looks again and again until `over`. Stops early when nothing can be written down any more.
pub fn watch(deployed: &Deployed, epoch: Instant, mut lines: Lines, over: &dyn Fn() -> bool) {
    let mut next = Instant::now();
    while !over() {
        if Instant::now() < next {
            std::thread::sleep(Duration::from_millis(50));
            continue;
        }
        let (began, used) = (Instant::now(), thread_cpu());
        for footprint in look(deployed, epoch) {
            // A full disk ends the run by its records; this is no more than a report without these
            // figures.
            if lines.push(&footprint).is_err() {
                return;
            }
        }
        // Processor time: on a busy machine much more of it passes by the clock.
        next = began + PERIOD.max(thread_cpu().saturating_sub(used) * LEAST_PAUSE);
    }
}

fn look(deployed: &Deployed, epoch: Instant) -> Vec<Footprint> {
    let Some(mut testbed) = deployed.testbed() else { return Vec::new() };
    let at_ns = epoch.elapsed().as_nanos() as u64;
    let seen = testbed.footprints();
    // Faults wait for the testbed, and data folders can be large.
    drop(testbed);
    let footprint = |seen: testbed::Footprint| Footprint {
        at_ns,
        node: seen.node.to_string(),
        start: seen.starts,
        memory: seen.memory,
        files: seen.files,
        threads: Some(seen.threads),
        disk: size(&deployed.site.node_folder(seen.node).join("data")),
        cpu_ns: Some(seen.cpu.as_nanos() as u64),
    };
    seen.into_iter().map(footprint).collect()
}

/// Bytes that a folder takes on the disk: what is allocated, not how long files claim to be. `None`
/// if it cannot be read.
fn size(folder: &Path) -> Option<u64> {
    let mut total = 0;
    for entry in fs::read_dir(folder).ok()?.flatten() {
        // A file may be removed at any moment.
        let Ok(about) = entry.metadata() else { continue };
        total += about.blocks() * 512;
        if about.is_dir() {
            total += size(&entry.path()).unwrap_or(0);
        }
    }
    Some(total)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_folder_takes_what_is_written_not_what_files_claim() {
        let folder = tempfile::tempdir().expect("a folder");
        fs::create_dir(folder.path().join("inner")).expect("another");
        fs::write(folder.path().join("inner/data"), vec![1; 1 << 20]).expect("written");
        let sparse = fs::File::create(folder.path().join("sparse")).expect("made");
        sparse.set_len(1 << 30).expect("long and empty");
        let size = size(folder.path()).expect("readable");
        assert!((1 << 20..2 << 20).contains(&size), "{size}");
        assert_eq!(super::size(&folder.path().join("none")), None);
    }
}
