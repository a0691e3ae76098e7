//! Draws the options of an `http-error`.

use base::Rng;

/// A 429 promises that the server has not acted, so it never replaces a response.
const BEFORE: [u16; 4] = [429, 500, 503, 503];
/// Clients most often assume that a 503 is safe to retry.
const AFTER: [u16; 6] = [500, 502, 503, 503, 503, 504];

pub(crate) fn options(rng: &mut Rng) -> Vec<(&'static str, String)> {
    let (when, statuses) = if rng.chance(0.6) { ("after", &AFTER[..]) } else { ("before", &BEFORE[..]) };
    // With a low share, retries succeed. With the highest, they run out.
    let share = rng.pick(&[20, 50, 100]);
    vec![
        ("status", rng.pick(statuses).to_string()),
        ("when", format!("\"{when}\"")),
        ("share", format!("\"{share}%\"")),
    ]
}
