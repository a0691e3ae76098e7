//! Orders versions: those of Debian and Ubuntu as deb-version(7) does, all others like SemVer.

use std::cmp::Ordering;

pub fn compare(ecosystem: &str, one: &str, other: &str) -> Ordering {
    let parts =
        if ["Debian", "Ubuntu"].iter().any(|name| ecosystem.starts_with(name)) { debian_parts } else { release_parts };
    parts(one)
        .iter()
        .zip(&parts(other))
        .map(|(one, other)| compare_parts(one, other))
        .fold(Ordering::Equal, Ordering::then)
}

/// The epoch, the upstream version and the revision.
fn debian_parts(version: &str) -> [String; 3] {
    let (epoch, rest) = version.split_once(':').unwrap_or(("0", version));
    let (upstream, revision) = rest.rsplit_once('-').unwrap_or((rest, "0"));
    [epoch, upstream, revision].map(String::from)
}

/// The numbers without trailing zeros, and a suffix. That of a pre-release begins with `~`.
fn release_parts(version: &str) -> [String; 3] {
    let version = version.trim_start_matches('v').split('+').next().unwrap_or_default().to_lowercase();
    let (numbers, suffix) =
        version.split_at(version.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(version.len()));
    let suffix = match suffix.trim_start_matches('-') {
        "" | "final" | "release" | "ga" => String::new(),
        later if later.starts_with("post") || later.starts_with("sp") => later.into(),
        earlier => format!("~{earlier}"),
    };
    [String::new(), numbers.trim_end_matches('.').trim_end_matches(".0").into(), suffix]
}

/// Compares runs of other characters and of digits in turn. `~` comes before the end of a run, and
/// letters before all other characters.
fn compare_parts(mut one: &str, mut other: &str) -> Ordering {
    let weights = |text: &str| -> Vec<i32> {
        let weight = |byte: u8| {
            if byte == b'~' { -1 } else { i32::from(byte) + if byte.is_ascii_alphabetic() { 0 } else { 256 } }
        };
        text.bytes().map(weight).chain([0]).collect()
    };
    while !one.is_empty() || !other.is_empty() {
        let key = |rest: &mut &str| {
            let (text, digits) = (take(rest, false), take(rest, true).trim_start_matches('0'));
            (weights(text), digits.len(), digits.to_string())
        };
        let (left, right) = (key(&mut one), key(&mut other));
        if left != right {
            return left.cmp(&right);
        }
    }
    Ordering::Equal
}

fn take<'t>(rest: &mut &'t str, digits: bool) -> &'t str {
    let (run, after) = rest.split_at(rest.find(|c: char| c.is_ascii_digit() != digits).unwrap_or(rest.len()));
    *rest = after;
    run
}

#[cfg(test)]
mod tests {
    #[test]
    fn versions_ascend() {
        let debian =
            ["1.0~~", "1.0~rc1-1", "1.0-1~deb12u1", "1.0-1", "1.0-1+deb12u2", "1.0a-1", "1.0+b-1", "1.10-1", "1:0.1-1"];
        let semver = [
            "1.0.0-alpha",
            "1.0.0-alpha.1",
            "1.0.0-beta.2",
            "1.0.0-beta.11",
            "1.0rc1",
            "v1.0.0",
            "1.0.post1",
            "1.0.1",
            "1.10",
        ];
        for (ecosystem, versions) in [("Debian:12", debian), ("Go", semver)] {
            for pair in versions.windows(2) {
                assert!(super::compare(ecosystem, pair[0], pair[1]).is_lt(), "{pair:?}");
            }
        }
    }
}
