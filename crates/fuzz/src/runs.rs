//! Fuzzes the files that runs and nodes write.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use proto::DiskWrite;
use reference_system::host::log::{Batch, Log, LogOptions};
use report::RunResults;
use run::REGISTRY;
use runner::{Folder, RunRequest, Stop};
use virtual_backend::checkpoints::Checkpoints;

use crate::input::{Target, choose, numbered, paths, scratch, scratch_file, texts, valid_plan};

/// A batch of operations from a load agent. The seed is a write and its completion.
pub const AGENT_EVENTS: Target = (
    |bytes| _ = load::agents::events::count(bytes),
    || vec![vec![0, 2, 1, 1, 0, 1, 1, 0, 8, 2, 0, 20, 2, 1, 0, 1, 0, 8, 3, 0, 0, 0, b'1', 0]],
);

/// A segment of a node's durable log.
pub const NODE_LOG: Target = (node_log, || {
    let mut log = Log::open(&empty_folder("log"), SMALL_SEGMENTS).unwrap().0;
    let mut batch = Batch::new();
    let put = DiskWrite::Put { name: "vote".into(), bytes: "1".into() };
    for write in [DiskWrite::Append("a".into()), put, DiskWrite::Truncate { from: 1 }, DiskWrite::Discard { before: 1 }]
    {
        batch.push(&write);
        log.commit(&mut batch).unwrap();
    }
    vec![fs::read(segment_in(&scratch("log"))).unwrap()[..512].to_vec()]
});

/// One file of a run folder, which is then analyzed: the record, side files, segments and bodies.
pub const FOLDER: Target =
    (folder, || RUN_FILES.iter().enumerate().map(|(index, (_, _, content))| numbered(index, content)).collect());

/// `results.json`, with its reports and the signatures of its failures.
pub const RESULTS: Target = (
    |bytes| drop(RunResults::from_json(&String::from_utf8_lossy(bytes)).map(render)),
    || RUN_FILES.iter().map(|(run, ..)| fs::read(run.join("results.json")).unwrap()).collect(),
);

/// The checkpoints of a run in virtual time.
pub const CHECKPOINTS: Target = (checkpoints, || texts(&["1000 n1 n2\n1 a 1f\n3 b 2f\n"]));

const SMALL_SEGMENTS: LogOptions = LogOptions { segment_size: 4096 };

/// The input files of the analysis for two simulated runs: run folder, path and content.
static RUN_FILES: LazyLock<Vec<(PathBuf, PathBuf, Vec<u8>)>> = LazyLock::new(|| {
    let of_run = |workload: &str| {
        let plan = valid_plan(&format!(
            "testbed = 'simulated'\nsystem = {{ kind = 'raft-kv', nodes = 3 }}\nworkload = {{ kind = '{workload}', keys = 2 }}
            phases = {{ warmup = '1s', load = '4s' }}
            faults.at = [{{ at = '1s', lasts = '1s', kind = 'kill', target = 'leader' }}]"
        ));
        let runs = empty_folder(workload);
        runner::execute(&REGISTRY, RunRequest::new(plan, &runs, &Stop::default()), &mut |_| {}).unwrap();
        let run = fs::canonicalize(runs.join("latest")).unwrap();
        let is_output = |path: &PathBuf| {
            ["results.json", "report.html", "junit.xml", "events.jsonl", "log"].iter().any(|name| path.ends_with(name))
        };
        let inputs = paths(&run).into_iter().filter(|path| !is_output(path));
        inputs.map(|path| (run.clone(), path.clone(), fs::read(path).unwrap())).collect::<Vec<_>>()
    };
    [of_run("register"), of_run("list-append")].concat()
});

fn empty_folder(name: &str) -> PathBuf {
    let _ = fs::remove_dir_all(scratch(name));
    fs::create_dir(scratch(name)).unwrap();
    scratch(name)
}

fn segment_in(folder: &Path) -> PathBuf {
    paths(folder).into_iter().find(|path| path.extension().is_some_and(|it| it == "seg")).unwrap()
}

fn node_log(bytes: &[u8]) {
    let folder = empty_folder("log");
    fs::write(folder.join("log-0000000001.seg"), with_checksums(bytes.to_vec())).unwrap();
    drop(Log::open(&folder, SMALL_SEGMENTS));
}

/// Corrects the checksums of the batches in a segment, so that mutations reach the records.
fn with_checksums(mut bytes: Vec<u8>) -> Vec<u8> {
    let Some((segment, mut rest)) = bytes.split_at_mut_checked(64) else { return bytes };
    while let Some((header, after)) = rest.split_first_chunk_mut::<24>() {
        let length = u32::from_le_bytes(header[8..12].try_into().unwrap()) as usize;
        let Some((body, after)) = after.split_at_mut_checked(length).filter(|_| length > 0) else { break };
        header[4..8].copy_from_slice(&crc32fast::hash(body).to_le_bytes());
        let checksum = crc32fast::hash(&[&header[4..], &segment[16..24]].concat());
        header[..4].copy_from_slice(&checksum.to_le_bytes());
        rest = after;
    }
    bytes
}

fn folder(bytes: &[u8]) {
    let Some(((run, path, content), mutated)) = choose(&RUN_FILES, bytes) else { return };
    fs::write(path, mutated).unwrap();
    drop(runner::analysis::results(&REGISTRY, &Folder::open(run).unwrap()));
    fs::write(path, content).unwrap();
}

fn render(results: RunResults) {
    let _ = (experiments::run_index::signatures(&results), results.to_html(), results.to_junit());
}

fn checkpoints(bytes: &[u8]) {
    scratch_file("trail", bytes);
    scratch_file("run.json", b"");
    if let Ok(checkpoints) = Checkpoints::read(&Folder::open(&scratch("")).unwrap()) {
        checkpoints.compare(&checkpoints);
    }
}
