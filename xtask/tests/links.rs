//! Checks that every relative link in the Markdown files leads to a file, and to a heading if it
//! names one, and that the index of the manual lists every page.

use std::fs;
use std::path::{Path, PathBuf};

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("xtask is inside the workspace")
}

/// The Markdown files in a folder of the workspace.
fn pages(folder: &str) -> Vec<PathBuf> {
    let files = fs::read_dir(root().join(folder)).expect("a folder").flatten().map(|entry| entry.path());
    files.filter(|file| file.extension().is_some_and(|extension| extension == "md")).collect()
}

fn manual() -> Vec<PathBuf> {
    ["tutorials", "guides", "reference", "internals", "measurements"]
        .iter()
        .flat_map(|part| pages(&format!("docs/{part}")))
        .collect()
}

/// The text of a page without its fenced code blocks.
fn prose(page: &Path) -> String {
    fs::read_to_string(page).unwrap_or_default().split("\n```").step_by(2).collect()
}

/// The targets of the relative links of a page, as file and anchor.
fn links(page: &Path) -> Vec<(PathBuf, String)> {
    let text = prose(page);
    let targets = text.split("](").skip(1).filter_map(|rest| Some(rest.split_once(')')?.0));
    let resolve = |target: &str| {
        let (file, anchor) = target.split_once('#').unwrap_or((target, ""));
        (if file.is_empty() { page.into() } else { page.with_file_name(file) }, anchor.to_string())
    };
    targets.filter(|target| !target.contains("://")).map(resolve).collect()
}

/// Whether GitHub gives a heading of the page this anchor.
fn has_anchor(page: &Path, anchor: &str) -> bool {
    prose(page).lines().filter(|line| line.starts_with('#')).any(|line| {
        let heading = line.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
        heading.chars().filter(|letter| letter.is_alphanumeric() || "-_".contains(*letter)).eq(anchor.chars())
    })
}

#[test]
fn relative_links_lead_to_files_and_headings() {
    let mut broken = Vec::new();
    let folders = ["", "docs", "corpus", "crates/check", "checkers/txn", "checkers/verifier"];
    let heuristics = ["core/runner", "crates/calls", "crates/diagnosis", "crates/measure", "tools/api"];
    for page in folders.into_iter().chain(heuristics).flat_map(pages).chain(manual()) {
        for (file, anchor) in links(&page) {
            if !(file.exists() && (anchor.is_empty() || has_anchor(&file, &anchor))) {
                broken.push(format!("{}: {}#{anchor}", page.display(), file.display()));
            }
        }
    }
    assert!(broken.is_empty(), "{broken:#?}");
}

#[test]
fn the_index_lists_every_page() {
    let listed = links(&root().join("docs/README.md"));
    let missing: Vec<PathBuf> =
        manual().into_iter().filter(|page| listed.iter().all(|(file, _)| file != page)).collect();
    assert!(missing.is_empty(), "docs/README.md lacks {missing:#?}");
}
