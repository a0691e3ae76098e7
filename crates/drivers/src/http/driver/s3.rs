//! Signs requests for an S3 store (`[client.s3]`), with AWS Signature Version 4 in the query string.
//!
//! The keys come from the plan alone: no file, variable or metadata service is consulted.

use std::time::SystemTime;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, percent_encode};
use plan::Table;
use rusty_s3::Method;
use sut::InitOutput;
use url::{Position, Url};

use super::reference::S3;

/// Stores also refuse a request whose date is off by more than this.
const VALID_SECONDS: u64 = 900;

#[derive(Clone)]
pub(super) struct S3Signer {
    /// Goes before each path: `/BUCKET`, or nothing if the host name has the bucket.
    path_prefix: String,
    region: String,
    /// The access key, the secret key, and the session token or nothing.
    keys: [String; 3],
}

impl S3Signer {
    pub fn from_plan(client: &Table<'_>) -> Option<S3Signer> {
        let table = client.table("s3")?;
        let [bucket, access_key, secret_key] =
            ["bucket", "access_key", "secret_key"].map(|key| table.need::<String>(key));
        let token = table.get("session_token").unwrap_or_default();
        let region = table.or_declared(S3.fields, "region");
        let is_in_path = table.or_declared(S3.fields, "path_style");
        let bucket = bucket?;
        // A stored plan has placeholders.
        if bucket.is_empty() || !bucket.chars().all(|c| c.is_ascii_alphanumeric() || "._-{}".contains(c)) {
            table.error(
                "bucket",
                format!("`{bucket}` is not the name of a bucket"),
                "use letters, digits, `.` and `-`",
            );
        }
        let path_prefix = if is_in_path { format!("/{bucket}") } else { String::new() };
        Some(S3Signer { path_prefix, region, keys: [access_key?, secret_key?, token] })
    }

    /// Signs the request in `buffer[start..]`. One that is no request of S3 stays as it is.
    pub fn apply(&self, buffer: &mut Vec<u8>, start: usize, date: SystemTime, init_output: &InitOutput) -> Option<()> {
        let head_length = buffer[start..].windows(4).position(|window| window == b"\r\n\r\n")?;
        let head = std::str::from_utf8(&buffer[start..start + head_length]).ok()?;
        let mut words = head.split(' ');
        let name = words.next()?;
        let target = words.next()?;
        let method = [Method::Get, Method::Head, Method::Put, Method::Post, Method::Delete]
            .into_iter()
            .find(|it| it.to_str() == name)?;
        let lines = head.lines().skip(1).filter_map(|line| line.split_once(':'));
        let mut headers = Vec::from_iter(lines.map(|(name, value)| (name.to_ascii_lowercase(), value.trim())));
        headers.retain(|(name, _)| name == "host" || name.starts_with("x-amz-"));
        headers.sort();
        // The header `host` is signed instead of this host.
        let mut url = Url::parse(&format!("http://store{}{target}", init_output.fill(&self.path_prefix))).ok()?;
        url.set_path(&canonical_path(url.path()));
        let mut query = Vec::from_iter(url.query_pairs().into_owned());
        query.sort();
        let [access_key, secret_key, token] = self.keys.each_ref().map(|key| init_output.fill(key));
        let signed = rusty_s3::signing::sign(
            &date.try_into().ok()?,
            method,
            url,
            &access_key,
            &secret_key,
            Some(&token),
            &self.region,
            VALID_SECONDS,
            query.iter().map(|(name, value)| (&**name, &**value)),
            headers.iter().map(|(name, value)| (&**name, *value)),
        );
        let target_start = start + name.len() + 1;
        buffer.splice(target_start..target_start + target.len(), signed[Position::BeforePath..].bytes());
        Some(())
    }
}

/// A store checks the signature against this spelling of the path, however the request spells it.
fn canonical_path(path: &str) -> String {
    const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~').remove(b'/');
    percent_encode(&Vec::from_iter(percent_decode_str(path)), ESCAPED).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_escaped_exactly_once() {
        assert_eq!(canonical_path("/b/day=1/12:30+a%20%c3%a4%2F%7E-_.%"), "/b/day%3D1/12%3A30%2Ba%20%C3%A4/~-_.%25");
    }

    #[test]
    fn the_bucket_the_query_and_the_signed_headers_are_in_the_target() {
        let plan = "s3 = { bucket = 'b', access_key = 'id', secret_key = 'secret' }";
        let signer = S3Signer::from_plan(&plan::Document::parse("plan.toml", plan).unwrap().root()).unwrap();
        let mut buffer = b"PUT /k?b=1&a HTTP/1.1\r\nHost: h:9\r\nX-Amz-Meta-A: 1\r\nIf-Match: x\r\n\r\n7".to_vec();
        signer.apply(&mut buffer, 0, SystemTime::UNIX_EPOCH, &InitOutput::default()).unwrap();
        let request = String::from_utf8(buffer).unwrap();
        assert!(
            request.starts_with("PUT /b/k?X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Credential=id%2F19700101%2Fus-east-1"),
            "{request}"
        );
        assert!(
            request.contains("SignedHeaders=host%3Bx-amz-meta-a&a=&b=1&X-Amz-Signature=")
                && request.ends_with("x\r\n\r\n7"),
            "{request}"
        );
    }
}
