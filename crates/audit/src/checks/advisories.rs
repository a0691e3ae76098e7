//! `advisories`: looks up the versions of the programs under test in a folder of OSV advisories.
//! Nothing is downloaded.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use base::NodeId;

use self::osv::{Advisory, Package};
use super::{Check, CheckResult, Demand, Stage};
use crate::outcome::{Outcome, Status, count};
use crate::programs::files_below;
use crate::target::Target;

mod cvss;
pub mod ecosystem;
pub mod osv;
mod version;

pub const CHECK: Check = Check {
    demand: |plan| Demand::required_if(plan.security.advisories.is_some(), "the plan has no `security.advisories`"),
    ..Check::new("advisories", "no advisory applies to the versions under test", Stage::AfterLoad(run))
};

fn run(target: &Target<'_>) -> CheckResult {
    let folder = target.plan.security.advisories.as_ref().ok_or("there is no folder")?;
    let files = advisory_files(folder).map_err(|error| base::io_error::at(folder, error).to_string())?;
    if files.is_empty() {
        return Err(format!("{} has no `.json` file; unpack OSV's `all.zip` there", folder.display()));
    }
    let packages = packages(target)?;
    let mut findings = Vec::new();
    let mut read_error = None;
    let mut advisory_counts = vec![0; packages.len()];
    let mut incomparable = Vec::new();
    for file in &files {
        let advisory = match read(file) {
            Ok(advisory) => advisory,
            Err(error) => {
                read_error = Some(format!("{} is no OSV advisory: {error}", file.display()));
                continue;
            }
        };
        for (package, matches) in
            packages.iter().zip(&mut advisory_counts).filter(|(package, _)| advisory.names(package))
        {
            *matches += 1;
            match advisory.finding(package) {
                Ok(finding) => findings.extend(finding.filter(|new| !findings.contains(new))),
                Err(_) if target.plan.security.accept.contains(&advisory.id) => {}
                Err(reason) => incomparable.push(reason),
            }
        }
    }
    let names = Vec::from_iter(packages.iter().map(ToString::to_string)).join(", ");
    if advisory_counts.iter().all(|count| *count == 0) {
        return Err(read_error
            .unwrap_or(format!("no advisory there is about {names}; name the package in `[[security.packages]]`")));
    }
    let rows =
        packages.iter().zip(&advisory_counts).map(|(package, count)| vec![package.to_string(), count.to_string()]);
    let summary =
        format!("{} read, {} about {names}", count(files.len(), "file"), advisory_counts.iter().sum::<usize>());
    let mut outcome = Outcome::new(summary, findings)
        .with_table(&["package", "advisories about it"], rows)
        .unless_missing(read_error);
    if let [first, others @ ..] = &incomparable[..] {
        let more = if others.is_empty() { String::new() } else { format!(" (and {} more)", others.len()) };
        outcome.summary += &format!("; {first}{more}; read it, and list it in `security.accept`");
        outcome.status = Status::NotRun;
    }
    Ok(outcome)
}

/// Whether the folder contains advisory `id`. Tries file names first, then file contents.
pub fn has_advisory(folder: &Path, id: &str) -> bool {
    let files = advisory_files(folder).unwrap_or_default();
    files.iter().any(|file| file.file_stem().is_some_and(|stem| stem == id))
        || files.iter().any(|file| read(file).is_ok_and(|advisory| advisory.id == id))
}

fn advisory_files(folder: &Path) -> std::io::Result<Vec<PathBuf>> {
    let mut files = files_below(folder)?;
    files.retain(|file| file.extension().is_some_and(|extension| extension.eq_ignore_ascii_case("json")));
    Ok(files)
}

fn read(file: &Path) -> Result<Advisory, Box<dyn std::error::Error>> {
    Ok(serde_json::from_str(&base::text::read(file)?)?)
}

fn packages(target: &Target<'_>) -> Result<Vec<Package>, String> {
    let system_version = target
        .system
        .deployment
        .versions()
        .into_iter()
        .find(|(_, version)| version.starts_with(|c: char| c.is_ascii_digit()));
    let no_version =
        || "the version is not known; set `system.version`, or `version` in `[[security.packages]]`".to_string();
    let configured = target.plan.security.packages.iter().map(|package| {
        let version =
            package.version.clone().or_else(|| Some(system_version.as_ref()?.1.clone())).ok_or_else(no_version)?;
        Ok(Package { ecosystem: package.ecosystem.clone(), name: package.name.clone(), version })
    });
    let mut packages = configured.collect::<Result<Vec<_>, String>>()?;
    if packages.is_empty() {
        let pids = NodeId::all(target.system.nodes()).flat_map(|node| target.nodes.process_ids(node));
        let programs: BTreeSet<PathBuf> =
            pids.filter_map(|pid| std::fs::read_link(format!("/proc/{pid}/exe")).ok()).collect();
        packages.extend(BTreeSet::from_iter(programs.iter().filter_map(|program| debian_package(program))));
        // Prefer the distribution's package: backported fixes do not raise the upstream version.
        let upstream =
            system_version.filter(|(_, version)| !packages.iter().any(|package| package.version.contains(version)));
        packages.extend(upstream.map(|(name, version)| Package { ecosystem: None, name, version }));
    }
    if packages.is_empty() { Err(no_version()) } else { Ok(packages) }
}

/// The source package that owns `program`. Debian and Ubuntu advisories name source packages.
fn debian_package(program: &Path) -> Option<Package> {
    let query = |arguments: &[&str]| {
        let output = Command::new("dpkg-query").args(arguments).stdin(Stdio::null()).output().ok()?;
        String::from_utf8(output.stdout).ok().filter(|_| output.status.success())
    };
    let (path, search) = (program.to_str()?, |path: &str| query(&["--search", path]));
    // Where `/bin` is a link to `/usr/bin`, dpkg may still know a file by its old path.
    let owner = search(path).or_else(|| search(path.strip_prefix("/usr")?))?;
    let source = query(&["--show", "--showformat=${source:Package} ${source:Version}", owner.split(": ").next()?])?;
    let release = std::fs::read_to_string("/etc/os-release").ok()?;
    let (name, version) = source.split_once(' ')?;
    let field = |name: &str| Some(release.lines().find_map(|line| line.strip_prefix(name))?.trim_matches('"'));
    let distribution = if field("ID=")? == "ubuntu" { "Ubuntu" } else { "Debian" };
    Some(Package {
        ecosystem: Some(format!("{distribution}:{}", field("VERSION_ID=")?)),
        name: name.into(),
        version: version.into(),
    })
}
