//! Finds the ids in the start of a JSON body. Two calls that get other ids have created two things.

use std::hash::{DefaultHasher, Hasher as _};

/// The ids of an object come early, and the rest of a longer body is not read.
const MAX_BYTES: usize = 2048;
/// Ids with these words name the exchange, and differ also if nothing is created.
const OF_EXCHANGE: [&str; 5] = ["request", "trace", "correlation", "span", "log"];

#[derive(Debug, Default)]
pub(super) struct IdScanner {
    body: Vec<u8>,
    /// How many ids of it have been returned.
    found: usize,
}

impl IdScanner {
    /// The digests of the ids that these bytes complete.
    pub fn read(&mut self, bytes: &[u8]) -> Vec<u64> {
        let room = MAX_BYTES - self.body.len();
        if room == 0 {
            return Vec::new();
        }
        self.body.extend_from_slice(&bytes[..bytes.len().min(room)]);
        let colons = memchr::memchr_iter(b':', &self.body);
        let ids = colons.filter_map(|colon| id_value(&self.body[..colon], &self.body[colon + 1..]));
        let new = Vec::from_iter(ids.skip(self.found).map(digest));
        self.found += new.len();
        new
    }
}

fn digest(id: &[u8]) -> u64 {
    let mut hasher = DefaultHasher::new();
    hasher.write(id);
    hasher.finish()
}

/// Takes what stands before and after a colon. `None` also if the value has not ended yet.
fn id_value<'a>(before: &[u8], after: &'a [u8]) -> Option<&'a [u8]> {
    let before = before.trim_ascii_end().strip_suffix(b"\"")?;
    let name = str::from_utf8(&before[memchr::memrchr(b'"', before)? + 1..]).ok()?;
    if !is_id_name(name) {
        return None;
    }
    let after = after.trim_ascii_start();
    let value = after.strip_prefix(b"\"").unwrap_or(after);
    let end = value.iter().position(|byte| b"\",:{}[] \r\n".contains(byte))?;
    Some(&value[..end]).filter(|value| !value.is_empty() && *value != b"null")
}

fn is_id_name(name: &str) -> bool {
    let lower = name.to_ascii_lowercase();
    // Payment providers also call the id of what they have created a reference.
    let is_id = base::names::is_id(name) || lower.ends_with("reference");
    is_id && !OF_EXCHANGE.iter().any(|word| lower.starts_with(word))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_are_found_however_the_body_is_split() {
        for (body, expected) in [
            (r#"{"id": "ch_1", "amount": 5}"#, &["ch_1"][..]),
            (r#"{"data":{"customer_id":7,"paymentId":"p-2"}}"#, &["7", "p-2"]),
            (r#"{"request_id": "r1", "traceId": "t1", "paid": true, "id": null}"#, &[]),
            (r#"{"id": {"value": 1}, "text": "id: 3"}"#, &[]),
            ("<p>id: 3</p>", &[]),
        ] {
            for size in [1, 3, body.len()] {
                let mut scanner = IdScanner::default();
                let found = Vec::from_iter(body.as_bytes().chunks(size).flat_map(|chunk| scanner.read(chunk)));
                assert_eq!(found, Vec::from_iter(expected.iter().map(|id| digest(id.as_bytes()))), "{body}");
            }
        }
    }
}
