//! Version orders of ecosystems. Each parses a version into tokens that compare lexicographically.

use std::cmp::Ordering;
use std::sync::LazyLock;

use regex::Regex;

/// Reads a version; `None` if it is not one of this order.
pub type VersionOrder = fn(&str) -> Option<Version>;

/// A version as tokens. In a comparison, the shorter version is padded with [`END`].
pub struct Version(Vec<Token>);

/// A rank, the length of a number, and its digits or a word.
type Token = (i32, usize, String);

const END: Token = (0, 0, String::new());

impl Version {
    pub fn compare(&self, other: &Version) -> Ordering {
        let end = END;
        let at = |index: usize| self.0.get(index).unwrap_or(&end).cmp(other.0.get(index).unwrap_or(&end));
        (0..self.0.len().max(other.0.len())).map(at).fold(Ordering::Equal, Ordering::then)
    }
}

/// The captures of a pattern that is compiled once.
macro_rules! captures {
    ($pattern:expr, $text:expr) => {{
        static COMPILED: LazyLock<Regex> = LazyLock::new(|| Regex::new($pattern).expect("the pattern is valid"));
        COMPILED.captures($text).map(|all| Vec::from_iter(all.iter().map(|it| it.map(|it| it.as_str()))))
    }};
}

/// Section 11 of SemVer 2.0.0. Programs also print a `v`, and fewer or more numbers than three.
pub fn semver(text: &str) -> Option<Version> {
    let parts = captures!(r"^v?(\d+(?:\.\d+)*)(?:-([0-9A-Za-z.-]+))?(?:\+[0-9A-Za-z.-]+)?$", text)?;
    let identifier = |it: &str| if is_number(it) { number(1, it) } else { word(2, it) };
    let pre_release = parts[2].map_or(vec![word(3, "")], |pre| pre.split('.').map(identifier).collect());
    Some(Version([release(parts[1]?), pre_release].concat()))
}

/// SemVer without regard to case.
pub fn nuget(text: &str) -> Option<Version> {
    semver(&text.to_lowercase())
}

/// Only numbers and dots. It stands in for orders whose other versions are not understood.
pub fn numeric(text: &str) -> Option<Version> {
    Some(Version(release(captures!(r"^v?(\d+(?:\.\d+)*)$", text)?[1]?)))
}

/// PEP 440: `1.0.dev1 < 1.0a1.dev1 < 1.0a1 < 1.0 < 1.0+local < 1.0.post1`.
pub fn python(text: &str) -> Option<Version> {
    const PATTERN: &str = concat!(
        r"^v?(?:(\d+)!)?(\d+(?:\.\d+)*)(?:[._-]?(alpha|a|beta|b|preview|pre|c|rc)[._-]?(\d*))?",
        r"(?:-(\d+)|[._-]?(?:post|rev|r)[._-]?(\d*))?(?:[._-]?dev[._-]?(\d*))?(?:\+([a-z0-9._-]+))?$"
    );
    let text = text.to_lowercase();
    let parts = captures!(PATTERN, &text)?;
    let post = parts[5].or(parts[6]);
    let dev = parts[7];
    let stage = match parts[3] {
        None if post.is_none() && dev.is_some() => 0,
        Some("a" | "alpha") => 1,
        Some("b" | "beta") => 2,
        Some(_) => 3,
        None => 4,
    };
    let suffixes = vec![
        number(stage, parts[4].unwrap_or_default()),
        post.map_or(END, |post| number(1, post)),
        dev.map_or(END, |dev| number(-1, dev)),
    ];
    let local = parts[8].into_iter().flat_map(|local| local.split(['.', '_', '-']));
    let local = local.map(|it| if is_number(it) { number(2, it) } else { word(1, it) }).collect();
    Some(Version([vec![number(0, parts[1].unwrap_or_default())], release(parts[2]?), suffixes, local].concat()))
}

/// deb-version(7): `~` comes before the end of a text, and letters before all other characters.
pub fn debian(text: &str) -> Option<Version> {
    let parts = captures!(r"^(?:(\d+):)?(\d[0-9A-Za-z.+~:-]*?)(?:-([0-9A-Za-z.+~]+))?$", text)?;
    let mut tokens = vec![number(0, parts[1].unwrap_or_default())];
    let weight = |c: char| if c == '~' { -1 } else { c as i32 + if c.is_ascii_alphabetic() { 0 } else { 256 } };
    for mut rest in [parts[2]?, parts[3].unwrap_or("0")] {
        while !rest.is_empty() {
            tokens.extend(take(&mut rest, |c| !c.is_ascii_digit()).chars().map(|c| word(weight(c), "")));
            tokens.extend([END, number(0, take(&mut rest, |c| c.is_ascii_digit()))]);
        }
        tokens.push(END);
    }
    Some(Version(tokens))
}

/// RPM's `EPOCH:VERSION-RELEASE`, in each of which `~` < the end < `^` < letters < numbers.
pub fn rpm(text: &str) -> Option<Version> {
    let parts = captures!(r"^(?:(\d+):)?([0-9A-Za-z._+~^]+)(?:-([0-9A-Za-z._+~^]+))?$", text)?;
    let token = |run: &str| match run {
        "~" => Some(word(-1, "")),
        "^" => Some(word(1, "")),
        "." | "_" | "+" => None,
        _ => Some(if is_number(run) { number(3, run) } else { word(2, run) }),
    };
    let tokens = parts[2..].iter().flat_map(|part| runs(part.unwrap_or_default()).filter_map(token).chain([END]));
    Some(Version([number(0, parts[1].unwrap_or_default())].into_iter().chain(tokens).collect()))
}

/// Alpine's apk: `1.0_rc1 < 1.0 < 1.0-r1 < 1.0_p1 < 1.0a < 1.0.0`.
pub fn apk(text: &str) -> Option<Version> {
    const SUFFIXES: [&str; 10] = ["alpha", "beta", "pre", "rc", "", "cvs", "svn", "git", "hg", "p"];
    let parts = captures!(r"^(\d+(?:\.\d+)*)([a-z])?((?:_[a-z]+\d*)*)(?:-r(\d+))?$", text)?;
    // After the first number, one with a leading zero is a fraction.
    let component =
        |(index, it): (usize, &str)| if index > 0 && it.starts_with('0') { word(7, it) } else { number(7, it) };
    let mut tokens: Vec<Token> = parts[1]?.split('.').enumerate().map(component).collect();
    tokens.extend(parts[2].map(|letter| word(6, letter)));
    for mut suffix in parts[3]?.split('_').skip(1) {
        let name = take(&mut suffix, |c| c.is_ascii_alphabetic());
        tokens.push(number(SUFFIXES.iter().position(|it| *it == name)? as i32 - 4, suffix));
    }
    tokens.push(number(0, parts[4].unwrap_or_default()));
    Some(Version(tokens))
}

/// RubyGems: any word begins a pre-release, and zeros before it do not count.
pub fn gem(text: &str) -> Option<Version> {
    let text = captures!(r"^\d[0-9A-Za-z.-]*$", text)?[0]?.replace('-', ".pre.");
    let token = |run: &str| if is_number(run) { number(0, run) } else { word(-1, run) };
    let mut numbers: Vec<Token> = runs(&text).filter(|run| *run != ".").map(token).collect();
    let pre_release = numbers.split_off(numbers.iter().position(|token| token.0 < 0).unwrap_or(numbers.len()));
    Some(Version([without_zeros(numbers), pre_release].concat()))
}

/// Maven: `1-alpha < 1-rc < 1-snapshot < 1 = 1.0-final < 1-sp < 1-other < 1-1 < 1.1`.
pub fn maven(text: &str) -> Option<Version> {
    let text = captures!(r"^[0-9A-Za-z._+-]+$", text)?[0]?.to_lowercase();
    let mut tokens = Vec::new();
    let mut after_dot = true;
    let mut rest = &*text;
    while !rest.is_empty() {
        let is_digit = rest.starts_with(|c: char| c.is_ascii_digit());
        let run = take(&mut rest, |c| c.is_ascii_digit() == is_digit && c != '.' && c != '-');
        let before_digit = rest.starts_with(|c: char| c.is_ascii_digit());
        let is_numeric = is_digit || run.is_empty();
        // A hyphen or a word ends a group of numbers, whose trailing zeros do not count.
        if !(is_numeric && after_dot) {
            tokens = without_zeros(tokens);
        }
        tokens.extend(match run {
            _ if is_numeric => Some(number(if after_dot { 4 } else { 3 }, run)),
            "ga" | "final" | "release" => None,
            _ => Some(maven_qualifier(run, before_digit)),
        });
        after_dot = rest.starts_with('.');
        rest = rest.strip_prefix(['.', '-']).unwrap_or(rest);
    }
    Some(Version(without_zeros(tokens)))
}

fn maven_qualifier(name: &str, before_digit: bool) -> Token {
    match (name, before_digit) {
        ("alpha", _) | ("a", true) => word(-5, ""),
        ("beta", _) | ("b", true) => word(-4, ""),
        ("milestone", _) | ("m", true) => word(-3, ""),
        ("rc" | "cr", _) => word(-2, ""),
        ("snapshot", _) => word(-1, ""),
        ("sp", _) => word(1, name),
        _ => word(2, name),
    }
}

fn number(rank: i32, digits: &str) -> Token {
    let digits = digits.trim_start_matches('0');
    (rank, digits.len(), digits.into())
}

fn word(rank: i32, text: &str) -> Token {
    (rank, 0, text.into())
}

fn is_number(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_digit())
}

/// The numbers of `1.2.0` without trailing zeros, and their end.
fn release(numbers: &str) -> Vec<Token> {
    [without_zeros(numbers.split('.').map(|it| number(1, it)).collect()), vec![END]].concat()
}

fn without_zeros(mut tokens: Vec<Token>) -> Vec<Token> {
    while tokens.pop_if(|(rank, _, text)| *rank >= 0 && text.is_empty()).is_some() {}
    tokens
}

/// The runs of digits and of letters in an ASCII text, and each other character.
fn runs(text: &str) -> impl Iterator<Item = &str> {
    let is_alike = |a: &u8, b: &u8| [u8::is_ascii_digit, u8::is_ascii_alphabetic].iter().any(|is| is(a) && is(b));
    text.as_bytes().chunk_by(is_alike).filter_map(|run| std::str::from_utf8(run).ok())
}

fn take<'t>(rest: &mut &'t str, belongs: impl Fn(char) -> bool) -> &'t str {
    let (run, after) = rest.split_at(rest.find(|c| !belongs(c)).unwrap_or(rest.len()));
    *rest = after;
    run
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Compares every pair of a chain like `a < b = c`.
    fn check(order: VersionOrder, chain: &str) {
        let levels = chain.split(" < ").enumerate();
        let all: Vec<_> = levels.flat_map(|(level, equal)| equal.split(" = ").map(move |it| (level, it))).collect();
        for ((level, one), (other_level, other)) in all.iter().flat_map(|one| all.iter().map(move |it| (one, it))) {
            let found = order(one).expect(one).compare(&order(other).expect(other));
            assert_eq!(found, level.cmp(other_level), "{one} and {other}");
        }
    }

    #[test]
    fn each_ecosystem_has_its_own_order() {
        check(semver, "2.0.0-1 < 2.0.0-RC < 2.0.0-pre < 2.0.0-pre.0 < 2.0.0-pre.9 < 2.0.0-pre.10 < 2.0.0-pre.x");
        check(semver, "2.0.0-post < 2.0.0-rc10 < 2.0.0-rc9 < 2 = v2.0.0 = 2.0.0+b7 < 2.0.1 < 2.10");
        check(nuget, "2.0.0-pre < 2.0.0-RC = 2.0.0-rc < 2.0.0 < 2.0.0.1");
        check(python, "3.dev2 < 3a1.dev1 < 3a1 = 3.0-ALPHA.1 < 3b1 < 3c1 = 3rc1 < 3 = 3.0 < 3+x < 3+2 < 3.post1.dev1");
        check(python, "3+2 < 3.post1 = 3-1 < 3.0.1 < 2024.1 < 1!0.1");
        check(debian, "1.0~~ < 1.0~rc1-1 < 1.0 = 0:1.00-0 < 1.0-1~deb12u1 < 1.0-1 < 1.0-1+deb12u2 < 1.0a-1 < 1.0+b-1");
        check(debian, "1.0-9 < 1.0-1-1 < 1.0.0 < 1.10-1 < 1:0.1-1");
        check(
            rpm,
            "4.1~rc1-1 < 4.1-2.el9 = 0:4_01-2.el9 < 4.1-2.el9_1 < 4.1-10 < 4.1^git1-1 < 4.1a-1 < 4.1.0-1 < 1:1-1",
        );
        check(apk, "4.1_beta2 < 4.1_rc1-r3 < 4.1 = 4.1-r0 < 4.1-r9 < 4.1-r10 < 4.1_git5 < 4.1_p1 < 4.1a < 4.1.0");
        check(apk, "4.09 < 4.1 < 4.10");
        check(gem, "5.a < 5.0.0.beta2 < 5.beta10 < 5-1 = 5.pre.1 < 5.0.sp1 < 5 = 5.0.0 < 5.0.0.1");
        check(maven, "6-a1 = 6.0-alpha-1 < 6-b2 < 6.M1 < 6-cr1 = 6.0.0.RC1 < 6-SNAPSHOT < 6 = 6.0.Final < 6-sp");
        check(maven, "6 < 6-sp < 6-sp1 < 6-android < 6-jre < 6-1 < 6.0.1 < 6.1");
    }

    #[test]
    fn a_version_of_another_order_is_not_guessed() {
        assert!(semver("9.2p1").is_none() && python("1.0-SNAPSHOT").is_none() && debian("latest").is_none());
        assert!(apk("1.0_new1").is_none() && numeric("1.0-beta").is_none() && gem("").is_none());
    }
}
