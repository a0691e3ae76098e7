//! Helpers for all targets: seed inputs, input splitting and base plans.

use std::fs;
use std::path::{Path, PathBuf};

use base::{NodeId, Seed};
use runner::{PlanSource, RunPlan};
use sut::{Launch, Layout, NodeAddress, Site};

/// The function under test, and valid inputs to start from.
pub type Target = (fn(&[u8]), fn() -> Vec<Vec<u8>>);

/// Separates the parts of an input. It occurs in no UTF-8 text.
pub const SEPARATOR: u8 = 0xf5;

pub fn in_repository(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(path)
}

pub fn write_corpus(target: &str, seeds: &[Vec<u8>]) {
    assert!(!seeds.is_empty(), "`{target}` has no seeds");
    let folder = in_repository("crates/fuzz/corpus").join(target);
    fs::create_dir_all(&folder).unwrap();
    for (index, seed) in seeds.iter().enumerate() {
        fs::write(folder.join(format!("seed-{index}")), seed).unwrap();
    }
}

/// The sorted files below a folder.
pub fn paths(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).into_iter().flatten().map(|entry| entry.unwrap().path());
    let entries = entries.filter(|path| !path.ends_with("target"));
    let mut found: Vec<_> = entries.flat_map(|path| if path.is_dir() { paths(&path) } else { vec![path] }).collect();
    found.sort();
    found
}

/// The contents of the repository's files below `folder` whose names end in `suffix`.
pub fn files(folder: &str, suffix: &str) -> Vec<Vec<u8>> {
    let paths = paths(&in_repository(folder)).into_iter().filter(|path| path.to_string_lossy().ends_with(suffix));
    paths.map(|path| fs::read(path).unwrap()).collect()
}

pub fn texts(texts: &[&str]) -> Vec<Vec<u8>> {
    texts.iter().map(|text| text.as_bytes().to_vec()).collect()
}

/// The seed for which [`choose`] returns the option at `index`, and `rest`.
pub fn numbered(index: usize, rest: impl AsRef<[u8]>) -> Vec<u8> {
    [&[index as u8], rest.as_ref()].concat()
}

/// The option that the first byte selects, and the other bytes.
pub fn choose<'o, 'b, T>(options: &'o [T], bytes: &'b [u8]) -> Option<(&'o T, &'b [u8])> {
    let (first, rest) = bytes.split_first()?;
    Some((&options[usize::from(*first) % options.len()], rest))
}

pub fn parts(bytes: &[u8]) -> impl Iterator<Item = &[u8]> {
    bytes.split(|byte| *byte == SEPARATOR)
}

pub fn with_text<T>(bytes: &[u8], parse: impl FnOnce(&str) -> T) {
    parse(&String::from_utf8_lossy(bytes));
}

/// A path for parsers that read files. Each target has a folder of its own.
pub fn scratch(name: &str) -> PathBuf {
    let folder = in_repository("crates/fuzz/target/scratch").join(crate::CHOSEN.0);
    fs::create_dir_all(&folder).unwrap();
    folder.join(name)
}

pub fn scratch_file(name: &str, bytes: &[u8]) -> PathBuf {
    let path = scratch(name);
    fs::write(&path, bytes).unwrap();
    path
}

/// Reads a plan as if it were in the shop example's folder, so that its data files resolve.
pub fn read_plan(text: &str, set: &[(String, String)]) -> Result<RunPlan, String> {
    let name = in_repository("examples/shop/plan.toml").display().to_string();
    let source = PlanSource { name: &name, text, set, seed: Some(1) };
    run::REGISTRY.read_plan(&source).map_err(|errors| errors.to_string())
}

pub fn valid_plan(text: &str) -> RunPlan {
    read_plan(&format!("load.rate = '1/s'\n{text}"), &[]).unwrap_or_else(|errors| panic!("{errors}"))
}

/// Made-up addresses for the nodes of a plan.
pub fn site(plan: &RunPlan) -> Site {
    let ports = match &plan.system.info().launch {
        Launch::Processes { ports, .. } => &ports[..],
        _ => &[],
    };
    let address = |node: NodeId| {
        let ports = ports.iter().map(|port| (port.name.clone(), node.0 + 1)).collect();
        NodeAddress { node, ip: [127, 0, 0, 1].into(), ports }
    };
    let layout = Layout::new(NodeId::all(plan.system.nodes()).map(address).collect());
    Site { layout, folder: "/run".into(), prefix: "run-".into(), seed: Seed(1) }
}
