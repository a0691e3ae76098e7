//! Measures each I/O pattern of the workload `files` beside fio, in turn and on the same folder:
//! that of `ASSIZE_FILES_FOLDER`, or else one under `target`.

use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

use super::{Acceptance, FinishedRun};
use crate::write;

const MAX_DIFFERENCE: f64 = 0.15;
const SECONDS: u32 = 2;
const FILE_MIB: u32 = 64;
/// Half of the file's random blocks.
const BATCH: u32 = 8192;

/// Our name of each pattern, and fio's.
const PATTERNS: [(&str, &str); 4] =
    [("seq-write", "write"), ("seq-read", "read"), ("rand-write", "randwrite"), ("rand-read", "randread")];

pub fn run(acceptance: &mut Acceptance) -> Result<(), String> {
    if !testkit::on_path("fio") {
        return Err("a program is missing: apt-get install fio".into());
    }
    let runs = acceptance.folder("runs")?;
    let folder = std::env::var_os("ASSIZE_FILES_FOLDER").map_or(runs.clone(), PathBuf::from);
    eprintln!("{:24} {:>9} {:>9} {:>9}", "MB/s", "fio", "ours", "ratio");
    for (direct, (pattern, mode)) in [false, true].into_iter().flat_map(|direct| PATTERNS.map(|it| (direct, it))) {
        let pair = |_| Ok((fio(&folder, mode, direct)?, assize(&folder, &runs, pattern, direct)?));
        let mut pairs = (0..acceptance.runs).map(pair).collect::<Result<Vec<(f64, f64)>, String>>()?;
        pairs.sort_by(|a, b| (a.1 / a.0).total_cmp(&(b.1 / b.0)));
        let (theirs, ours) = pairs[pairs.len() / 2];
        let name = format!("{pattern}{}", if direct { ", direct" } else { "" });
        let ratio = ours / theirs;
        eprintln!("{name:24} {theirs:>9.1} {ours:>9.1} {ratio:>9.2}");
        acceptance.expect((ratio - 1.0).abs() <= MAX_DIFFERENCE, || format!("{name} is {ratio:.2} times fio's"));
    }
    Ok(())
}

fn assize(folder: &Path, runs: &PathBuf, pattern: &str, direct: bool) -> Result<f64, String> {
    let plan = runs.join("plan.toml");
    let text = format!(
        "system = {{ folders = ['{}'], settle = '0s' }}\nphases = {{ warmup = '1ms', load = '{SECONDS}s' }}\n\
         workload = {{ kind = 'files', mix.{pattern} = 1.0, file_size = '{FILE_MIB}MiB', batch = {BATCH}, direct = {direct} }}\n",
        folder.display()
    );
    write(&plan, &text)?;
    let finished = FinishedRun::from_plan(&plan.display().to_string(), 1, &[], runs)?;
    let rate = finished.results.pointer("/tables/0/rows/0/1/2").and_then(Value::as_f64);
    rate.ok_or(format!("the run is {}: {}", finished.verdict(), finished.reason()))
}

/// fio syncs after as many writes as a batch has, and overwrites a file that it has written before.
fn fio(folder: &Path, mode: &str, direct: bool) -> Result<f64, String> {
    let (block, batch) = if mode.starts_with("rand") { ("4k", BATCH) } else { ("1m", FILE_MIB) };
    let options = format!(
        "--output-format=json --ioengine=psync --filename=fio.data --size={FILE_MIB}m --direct={} \
         --name=layout --rw=write --bs=1m --end_fsync=1 \
         --name=measured --stonewall --rw={mode} --bs={block} --fsync={batch} --end_fsync=1 \
         --time_based --runtime={SECONDS} --unlink=1",
        u8::from(direct)
    );
    let output = Command::new("fio").args(options.split_whitespace()).current_dir(folder).output();
    let output = output.map_err(|error| format!("fio: {error}"))?;
    let report: Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
    let bytes = report["jobs"][1][if mode.ends_with("write") { "write" } else { "read" }]["bw_bytes"].as_f64();
    bytes.map(|bytes| bytes / 1e6).ok_or(format!("fio printed: {}", String::from_utf8_lossy(&output.stderr)))
}
