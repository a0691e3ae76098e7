//! Searches, replaces and shows raw bytes.

/// How many bytes evidence quotes.
const MAX_SHOWN_BYTES: usize = 120;

/// Where `part` first occurs.
pub fn find(bytes: &[u8], part: &[u8]) -> Option<usize> {
    bytes.windows(part.len().max(1)).position(|window| window == part)
}

/// Replaces every occurrence of `old`.
pub fn replace(mut bytes: &[u8], old: &[u8], new: &[u8]) -> Vec<u8> {
    let mut out = Vec::with_capacity(bytes.len());
    while let Some(at) = find(bytes, old) {
        out.extend_from_slice(&bytes[..at]);
        out.extend_from_slice(new);
        bytes = &bytes[at + old.len()..];
    }
    out.extend_from_slice(bytes);
    out
}

/// The start of the bytes as one line of ASCII, without secrets.
pub fn show(bytes: &[u8]) -> String {
    // Redact a longer prefix first, so that truncation cannot split a secret.
    let start = bytes[..bytes.len().min(8 * MAX_SHOWN_BYTES)].escape_ascii().to_string();
    base::draw::shorten(&plan::secret::redact(&start.replace("\\\"", "\"")), MAX_SHOWN_BYTES)
}

/// The head of an HTTP message with its empty line, and the body. `None` for other bytes.
pub fn split_http(bytes: &[u8]) -> Option<(&str, &[u8])> {
    let (head, body) = bytes.split_at(find(bytes, b"\r\n\r\n")? + 4);
    Some((
        std::str::from_utf8(head).ok().filter(|head| head.lines().next().is_some_and(|it| it.contains("HTTP/1.")))?,
        body,
    ))
}
