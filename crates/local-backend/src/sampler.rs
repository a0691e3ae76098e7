//! Samples the memory, open files, threads and disk usage of each node into `footprints.jsonl`, and
//! the use of the machine's processors into `processors.jsonl`. The samples of their threads go to
//! `activity`.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::mpsc::Sender;
use std::time::{Duration, Instant};

use measure::{ProcessorSample, ResourceSample};
use runner::folder::JsonLinesFile;
use runner::machine::thread_cpu;
use testbed::{ProcessorMeter, ThreadSampler};

use crate::activity::SampledThreads;
use crate::nodes::LocalNodes;

const NODES: SamplingPace = SamplingPace { interval: Duration::from_secs(1), max_cpu: 0.01 };
const PROCESSORS: SamplingPace = SamplingPace { interval: Duration::from_millis(500), max_cpu: 0.01 };
const THREADS: SamplingPace = SamplingPace { interval: Duration::from_millis(200), max_cpu: 0.02 };

/// How often to take a sample.
pub(crate) struct SamplingPace {
    pub interval: Duration,
    /// A share of one core. Samples are rarer for nodes with thousands of processes or files.
    pub max_cpu: f64,
}

impl SamplingPace {
    /// Takes a sample, and returns when the next is due.
    pub fn take(&self, sample: impl FnOnce()) -> Instant {
        let began = Instant::now();
        // The wall time is much longer on a busy machine.
        let cpu_before = thread_cpu();
        sample();
        began + self.interval.max(thread_cpu().saturating_sub(cpu_before).div_f64(self.max_cpu))
    }
}

/// Samples the nodes until `should_stop` returns true or a write fails.
pub(crate) fn watch_nodes(
    deployed: &dyn LocalNodes,
    epoch: Instant,
    mut lines: JsonLinesFile,
    should_stop: &dyn Fn() -> bool,
) {
    repeat(NODES, should_stop, || sample(deployed, epoch).iter().all(|it| lines.push(it).is_ok()));
}

/// The same for the processors, while the nodes run on this machine.
pub(crate) fn watch_processors(
    deployed: &dyn LocalNodes,
    epoch: Instant,
    mut lines: JsonLinesFile,
    should_stop: &dyn Fn() -> bool,
) {
    let mut meter = ProcessorMeter::default();
    let mut record = || {
        let roots = deployed.as_resource_meter().and_then(|nodes| nodes.root_processes());
        let Some(used) = roots.and_then(|roots| meter.sample(&roots)) else { return true };
        let sample = ProcessorSample {
            at_ns: epoch.elapsed().as_nanos() as u64,
            processors: used.processors,
            busy_ns: used.busy.as_nanos() as u64,
            stolen_ns: used.stolen.as_nanos() as u64,
            own_ns: used.own.as_nanos() as u64,
            wait_ns: used.wait.as_nanos() as u64,
        };
        lines.push(&sample).is_ok()
    };
    repeat(PROCESSORS, should_stop, &mut record);
    // The last requests may have ended after the last sample.
    record();
}

/// The same for the nodes' threads.
pub(crate) fn watch_threads(
    deployed: &dyn LocalNodes,
    samples: &Sender<SampledThreads>,
    should_stop: &dyn Fn() -> bool,
) {
    let Some(meter) = deployed.as_resource_meter() else { return };
    let mut sampler = ThreadSampler::default();
    repeat(THREADS, should_stop, || {
        sampler.find_processes();
        deployed.site().layout.nodes.iter().map(|host| host.node).all(|node| {
            let roots = meter.root_processes_of(node);
            let Some(sample) = sampler.sample(node, &roots) else { return true };
            samples.send(SampledThreads { node, process: roots[0], sample }).is_ok()
        })
    });
}

/// Ends when `record` returns false. The recorder reports a full disk; here it only costs some samples.
fn repeat(pace: SamplingPace, should_stop: &dyn Fn() -> bool, mut record: impl FnMut() -> bool) {
    let mut next = Instant::now();
    let mut goes_on = true;
    while goes_on && !should_stop() {
        if Instant::now() < next {
            std::thread::sleep(Duration::from_millis(50));
            continue;
        }
        next = pace.take(|| goes_on = record());
    }
}

fn sample(deployed: &dyn LocalNodes, epoch: Instant) -> Vec<ResourceSample> {
    let Some(meter) = deployed.as_resource_meter() else { return Vec::new() };
    let at_ns = epoch.elapsed().as_nanos() as u64;
    let sampled = meter.footprints();
    let footprint = |sampled: testbed::Footprint| ResourceSample {
        at_ns,
        node: sampled.node.to_string(),
        start: sampled.starts,
        memory: sampled.memory,
        files: sampled.files,
        threads: Some(sampled.threads),
        disk: meter.disk_bytes(sampled.node),
        cpu_ns: Some(sampled.cpu.as_nanos() as u64),
    };
    sampled.into_iter().map(footprint).collect()
}

/// The bytes allocated to a folder, without the holes of sparse files. `None` if it cannot be read.
/// FUSE mounts in it do not count: a paused daemon would block the caller.
pub fn folder_size(folder: &Path) -> Option<u64> {
    size_without(&folder.canonicalize().ok()?, &testbed::fuse_mounts_in(folder))
}

fn size_without(folder: &Path, mounts: &[std::path::PathBuf]) -> Option<u64> {
    let mut total = 0;
    for entry in fs::read_dir(folder).ok()?.flatten().filter(|entry| !mounts.contains(&entry.path())) {
        // A file may be removed at any moment.
        let Ok(metadata) = entry.metadata() else { continue };
        total += metadata.blocks() * 512;
        if metadata.is_dir() {
            total += size_without(&entry.path(), mounts).unwrap_or(0);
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
        let size = folder_size(folder.path()).expect("readable");
        assert!((1 << 20..2 << 20).contains(&size), "{size}");
        assert_eq!(folder_size(&folder.path().join("none")), None);
    }
}
