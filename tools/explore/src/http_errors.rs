//! The options of the `http-error` faults that a search draws.

/// The status, `when`, and the share in percent. With a low share retries succeed, and with the highest
/// they run out. Clients most often assume that a 503 is safe to retry, so that comes first. A 429
/// promises that the server has not acted, so it never replaces a response.
const VARIANTS: [(u16, &str, u32); 8] = [
    (503, "after", 50),
    (429, "before", 100),
    (500, "after", 50),
    (503, "before", 100),
    (502, "after", 50),
    (503, "after", 100),
    (504, "after", 50),
    (500, "before", 20),
];

/// The variant with this number, counted round.
pub(crate) fn options(number: u64) -> [(&'static str, String); 3] {
    let (status, when, share) = VARIANTS[(number % VARIANTS.len() as u64) as usize];
    [("status", status.to_string()), ("when", format!("\"{when}\"")), ("share", format!("\"{share}%\""))]
}
