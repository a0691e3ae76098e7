//! Tests that MapReduce counts the words of 1 GB as Spark does, and measures both.

use std::fs::{self, File};
use std::io::{self, BufWriter, Write};
use std::path::Path;
use std::process::Command;

use super::{Acceptance, FinishedRun};
use crate::{error_at, json_output, read, root, write};

const TEXT_BYTES: usize = 1_000_000_000;
/// The number of distinct words.
const VOCABULARY: f64 = 200_000.0;

/// One job over `text`, without faults or backups.
const WORD_COUNT: &str = r#"
name = "word-count"
system = { kind = "mapreduce", nodes = 3, input = "text", split = "64MB", reduces = 2, backup = "never", heartbeat = "500ms" }
client = { processes = 1, timeout = "2m" }
workload = { kind = "register", keys = 1, mix = { read = "0%", write = "100%" } }
load = { profile = "closed", processes = 1, think = "2m" }
phases = { warmup = "0s", load = "90s" }
recovery = { required = false }
"#;

pub fn run(acceptance: &mut Acceptance) -> Result<(), String> {
    if crate::output("python3", &["-c", "import pyspark"], &root()).is_err() {
        return Err("`python3` has no PySpark: install Java 17, and `pip install pyspark` in an active venv".into());
    }
    let folder = acceptance.folder("word-count")?;
    let text = folder.join("text");
    let plan = folder.join("plan.toml");
    generate(&text).map_err(|error| error_at(&text, &error))?;
    write(&plan, WORD_COUNT)?;
    let ours = FinishedRun::from_plan(&plan.to_string_lossy(), 1, &[], &folder)?;
    acceptance.expect_valid("the word count", &ours);
    let mut spark = Command::new("python3");
    spark.arg(root().join("xtask/src/accept/spark_word_count.py")).arg(&text).arg(folder.join("spark"));
    let spark = json_output(spark.current_dir(&folder).env("SPARK_LOCAL_IP", "127.0.0.1"))?;
    let _ = fs::remove_file(&text);

    let number = |value: &serde_json::Value| value.as_f64().unwrap_or(f64::NAN);
    let resources = &ours.results["resources"];
    let nodes = resources["nodes"].as_array().into_iter().flatten().map(|node| number(&node["cpu_seconds"]));
    let cpu = nodes.sum::<f64>() + number(&resources["bench_cpu_seconds"]);
    eprintln!("{:24} {:>8} {:>8}", "word count of 1 GB", "CPU s", "wall s");
    eprintln!("{:24} {cpu:>8.1} {:>8.1}", "mapreduce", number(&ours.results["latency_us"]["max"]) / 1e6);
    eprintln!("{:24} {:>8.1} {:>8.1}", "Spark, without its start", number(&spark["cpu"]), number(&spark["wall"]));
    let ours = sorted_lines(&folder.join("latest/output/job-1"))?;
    let theirs = sorted_lines(&folder.join("spark"))?;
    eprintln!("{} distinct words here, {} in Spark", ours.len(), theirs.len());
    acceptance.expect(!ours.is_empty() && ours == theirs, || "the counts differ from Spark's".into());
    Ok(())
}

/// Writes lines of twelve words, whose frequencies follow Zipf's law.
fn generate(file: &Path) -> io::Result<()> {
    let spell = |rank: u64| {
        let code = rank.wrapping_mul(0x9e37_79b9_7f4a_7c15);
        let length = 3 + rank.max(1).ilog2() / 3;
        (0..length).map(|digit| b'a' + (code / 26u64.pow(digit) % 26) as u8).collect()
    };
    let words: Vec<Vec<u8>> = (0..=VOCABULARY as u64).map(spell).collect();
    let mut out = BufWriter::new(File::create(file)?);
    let mut written = 0;
    let mut state = 1u64;
    while written < TEXT_BYTES {
        for separator in b"           \n" {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            let word = &words[VOCABULARY.powf((state >> 11) as f64 / (1u64 << 53) as f64) as usize];
            out.write_all(word)?;
            out.write_all(&[*separator])?;
            written += word.len() + 1;
        }
    }
    out.flush()
}

fn sorted_lines(folder: &Path) -> Result<Vec<String>, String> {
    let mut lines = Vec::new();
    for part in fs::read_dir(folder).map_err(|error| error_at(folder, &error))?.flatten() {
        if part.file_name().to_string_lossy().starts_with("part-") {
            lines.extend(read(&part.path())?.lines().map(String::from));
        }
    }
    lines.sort();
    Ok(lines)
}
