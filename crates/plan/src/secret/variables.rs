//! Finds the secrets in a variable that no plan has declared as one.
//!
//! A variable is where programs get their credentials, so a long random word in it is a secret whatever
//! its name is. The exceptions are the words that a report needs: hashes of commits and images, seeds,
//! paths and host names.

use std::ops::Range;
use std::path::{Component, Path};

use super::fields::secret_fields;
use super::names::{Secrecy, looks_random, variable_holds_secret};
use super::random::{is_hexadecimal, is_random, random_words};

/// Keys have at least 96 bits. The short ids of containers and commits have twelve characters.
const MIN_RANDOM_BYTES: usize = 16;

/// A name with one of these in it, or with one of the endings, holds the hash of a commit or an image.
const HASH_PARTS: [&str; 5] = ["checksum", "commit", "digest", "revision", "sha256"];
const HASH_ENDINGS: [&str; 11] =
    ["branch", "build", "hash", "head", "image", "ref", "release", "rev", "sha", "sha1", "tag"];
/// A variable with one of these endings says where something is, or which one it is.
const LABEL_ENDINGS: [&str; 10] =
    ["cluster_id", "dir", "directory", "file", "folder", "host", "hostname", "name", "namespace", "version"];
/// The folders at the root of containers and other machines, which this one may lack.
const USUAL_ROOTS: [&str; 7] = ["Users", "app", "builds", "data", "github", "nix", "workspace"];

/// Where the value has secrets. They may overlap. What `public` spells out is none, unless both its
/// name and its form say so.
pub(crate) fn secrets_in(name: &str, value: &str, public: &str) -> Vec<Range<usize>> {
    let is_public = |secret: &str| !looks_random(secret) && public.contains(secret);
    let mut spans = Vec::new();
    if variable_holds_secret(name, value) && !is_public(value) {
        spans.push(0..value.len());
    }
    for field in secret_fields(value) {
        let secret = &value[field.span.clone()];
        if Secrecy::from_name(field.name).is_confirmed_by(secret) && !is_public(secret) {
            spans.push(field.span);
        }
    }
    let is_secret = |word: &Range<usize>| !is_readable(name, value, word) && !public.contains(&value[word.clone()]);
    spans.extend(random_spans(value).into_iter().filter(is_secret));
    spans
}

/// The random words that this variable shows to be no secrets, such as the hash of a commit.
pub(super) fn readable_words<'v>(name: &str, value: &'v str) -> Vec<&'v str> {
    let words = random_words(value, MIN_RANDOM_BYTES).into_iter();
    let is_hash_or_path = |word: &Range<usize>| is_hash(name, value, word) || is_path(item_around(value, word));
    words.filter(is_hash_or_path).map(|word| &value[word]).collect()
}

/// The random words, and the keys in Base64 that slashes divide into several words.
fn random_spans(value: &str) -> Vec<Range<usize>> {
    let mut spans = random_words(value, MIN_RANDOM_BYTES);
    let mut start = 0;
    for item in value.as_bytes().split(|byte| is_separator(char::from(*byte))) {
        let is_base64 = item.iter().all(|byte| byte.is_ascii_alphanumeric() || b"+/".contains(byte));
        let has_both_cases = item.iter().any(u8::is_ascii_uppercase) && item.iter().any(u8::is_ascii_lowercase);
        if is_base64 && has_both_cases && item.contains(&b'/') && is_random(item, MIN_RANDOM_BYTES) {
            spans.push(start..start + item.len());
        }
        start += item.len() + 1;
    }
    spans
}

fn is_readable(name: &str, value: &str, word: &Range<usize>) -> bool {
    /// `0x` and 64 bits. The seed of a wallet or of one-time passwords is longer, or not hexadecimal.
    const MAX_SEED_BYTES: usize = 18;
    let lower = name.to_lowercase();
    let item = item_around(value, word);
    let digits = value.trim_start_matches("0x").as_bytes();
    let is_seed = lower.ends_with("seed") && value.len() <= MAX_SEED_BYTES && is_hexadecimal(digits, 0);
    // The name of a ConfigMap's key may be that of a whole file.
    let is_label = item == value && !item.contains("://") && LABEL_ENDINGS.iter().any(|it| lower.ends_with(it));
    is_seed || is_label || is_hash(name, value, word) || is_path(item) || is_host(item)
}

fn is_hash(name: &str, value: &str, word: &Range<usize>) -> bool {
    /// Those of SHA-1 and SHA-256.
    const FULL_LENGTHS: [usize; 2] = [40, 64];
    let before = &value[..word.start];
    if ["sha1:", "sha256:", "sha384:", "sha512:"].iter().any(|algorithm| before.ends_with(algorithm)) {
        return true;
    }
    // As in `main-0f3a…`.
    let digits = value[word.clone()].rsplit(['-', '_', '+']).next().unwrap_or_default().as_bytes();
    if !is_hexadecimal(digits, 0) {
        return false;
    }
    // In `--commit=0f3a…` or `commit: 0f3a…`, the name stands before it.
    let field = before.trim_end_matches([':', '=', ' ', '"', '\'', '/']).rsplit(is_separator).next();
    let names_hash = |name: &str| {
        let name = name.to_lowercase();
        let is_named_so = HASH_PARTS.iter().any(|part| name.contains(part))
            || HASH_ENDINGS.iter().chain(&["version"]).any(|ending| name.ends_with(ending));
        // Telegram calls its key of 32 digits `API_HASH`.
        let may_be_key = name.ends_with("hash") && !FULL_LENGTHS.contains(&digits.len());
        is_named_so && !may_be_key && Secrecy::from_name(&name) == Secrecy::Public
    };
    let item = item_around(value, word);
    let is_tag_of_image = before.ends_with(':') && item.contains('/') && !item.contains("://");
    names_hash(name) || field.is_some_and(names_hash) || (is_tag_of_image && FULL_LENGTHS.contains(&digits.len()))
}

/// The path, URL or other item of a list in which a word stands.
fn item_around<'v>(value: &'v str, word: &Range<usize>) -> &'v str {
    /// Keeps the time linear for a value without separators.
    const MAX_SIDE_CHARACTERS: usize = 4096;
    let side = |characters: &mut dyn Iterator<Item = char>| -> usize {
        characters.take(MAX_SIDE_CHARACTERS).take_while(|c| !is_separator(*c)).map(char::len_utf8).sum()
    };
    let start = word.start - side(&mut value[..word.start].chars().rev());
    let end = word.end + side(&mut value[word.end..].chars());
    &value[start..end]
}

fn is_separator(c: char) -> bool {
    c.is_ascii_whitespace() || ",;=\"'<>()[]{}|".contains(c)
}

/// A list like `PATH` is one too. `/hooks/…` is the path of a URL, and a key in Base64 may begin with a slash.
fn is_path(item: &str) -> bool {
    let item = ["file://", "file:", "unix://", "unix:"].iter().find_map(|it| item.strip_prefix(it)).unwrap_or(item);
    let first = item.split(':').next().unwrap_or_default();
    let mut components = Path::new(first).components();
    match [components.next(), components.next()] {
        [Some(Component::RootDir), Some(Component::Normal(folder))] => {
            USUAL_ROOTS.iter().any(|usual| folder == *usual) || Path::new("/").join(folder).is_dir()
        }
        [Some(Component::CurDir | Component::ParentDir), _] => true,
        [Some(Component::Normal(folder)), Some(_)] => folder == "~" || Path::new(folder).is_dir(),
        _ => false,
    }
}

/// Like `db-0f3a9c1e77b20f3a.example.com:5432`.
fn is_host(item: &str) -> bool {
    const MAX_LAST_LABEL_BYTES: usize = 8;
    let host = item.trim_end_matches(|c: char| c.is_ascii_digit()).strip_suffix(':').unwrap_or(item);
    let Some((_, last)) = host.rsplit_once('.') else { return false };
    host.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'.'))
        && (2..=MAX_LAST_LABEL_BYTES).contains(&last.len())
        && last.bytes().all(|byte| byte.is_ascii_lowercase())
}
