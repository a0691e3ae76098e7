//! The "Defined ecosystems" of the OSV schema: their version orders, and what their suffixes mean.

use super::version::{VersionOrder, apk, debian, gem, maven, nuget, numeric, python, rpm, semver};

/// `(version order, is a distribution, ecosystem names)`. Distributions have their own version
/// numbers, so a package matches one only if it names that ecosystem.
const ECOSYSTEMS: [(Option<VersionOrder>, bool, &[&str]); 11] = [
    (Some(debian), true, &["Debian", "Ubuntu", "Echo"]),
    (
        Some(rpm),
        true,
        &["AlmaLinux", "Azure Linux", "Mageia", "openEuler", "openSUSE", "Photon OS", "Red Hat", "Rocky Linux", "SUSE"],
    ),
    (Some(apk), true, &["Alpine", "Alpaquita", "BellSoft Hardened Containers", "Chainguard", "MinimOS", "Wolfi"]),
    (None, true, &["CleanStart", "Docker Hardened Images", "FreeBSD", "Root", "TuxCare"]),
    (
        Some(semver),
        false,
        &["Bitnami", "crates.io", "GitHub Actions", "Go", "Hex", "Kubernetes", "npm", "SwiftURL", "VSCode"],
    ),
    (Some(nuget), false, &["NuGet"]),
    (Some(python), false, &["PyPI"]),
    (Some(maven), false, &["Maven"]),
    (Some(gem), false, &["RubyGems"]),
    (
        Some(numeric),
        false,
        &["Bioconductor", "ConanCenter", "CRAN", "GHC", "Hackage", "Julia", "Linux", "opam", "Packagist", "Pub"],
    ),
    (None, false, &["Android", "GIT", "OSS-Fuzz"]),
];

/// The registries that an ecosystem without a suffix stands for.
const DEFAULT_REGISTRIES: [&str; 3] =
    ["https://repo.maven.apache.org/maven2", "https://packagist.org", "https://marketplace.visualstudio.com/vscode"];

/// The ecosystems whose versions can be compared.
pub fn names() -> impl Iterator<Item = &'static str> + Clone {
    ECOSYSTEMS.iter().flat_map(|(_, _, names)| names.iter().copied())
}

/// The name without its suffix.
pub fn name(ecosystem: &str) -> &str {
    ecosystem.split(':').next().unwrap_or_default()
}

/// `None` if the order is not known.
pub fn order(ecosystem: &str) -> Option<VersionOrder> {
    ECOSYSTEMS.iter().find(|(_, _, names)| names.contains(&name(ecosystem)))?.0
}

pub(crate) fn is_distribution(ecosystem: &str) -> bool {
    ECOSYSTEMS.iter().any(|(_, is_distribution, names)| *is_distribution && names.contains(&name(ecosystem)))
}

/// Whether advisories for `advised` apply to a package from `installed`. An ecosystem without a
/// release matches all releases. Ubuntu Pro advisories also apply to the plain release.
pub fn applies(advised: &str, installed: &str) -> bool {
    fn suffix(ecosystem: &str) -> Vec<&str> {
        let (name, suffix) = ecosystem.split_once(':').unwrap_or((ecosystem, ""));
        let parts = suffix.split(':').filter(|part| !part.is_empty() && !DEFAULT_REGISTRIES.contains(&suffix));
        parts
            .filter(|part| name != "Ubuntu" || !["Pro", "LTS"].contains(part))
            .map(|it| it.trim_start_matches('v'))
            .collect()
    }
    let advisory_suffix = suffix(advised);
    let installed_suffix = suffix(installed);
    name(advised) == name(installed)
        && match name(advised) {
            "Maven" | "Packagist" | "VSCode" => advisory_suffix == installed_suffix,
            // Further parts name another product, such as FIPS.
            "Ubuntu" if !installed_suffix.is_empty() && !advisory_suffix.is_empty() => {
                advisory_suffix == installed_suffix
            }
            _ => advisory_suffix.starts_with(&installed_suffix) || installed_suffix.starts_with(&advisory_suffix),
        }
}
