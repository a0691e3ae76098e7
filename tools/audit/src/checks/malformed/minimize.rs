//! Shrinks a failing input by delta debugging (Zeller and Hildebrandt, 2002).

use std::time::Instant;

/// Removes ever smaller chunks while the rest still `fails`. Unless the deadline passes, the result
/// stops failing without any one of its elements. It is never empty.
pub fn minimize<T: Clone>(mut items: Vec<T>, deadline: Instant, fails: &mut dyn FnMut(&[T]) -> bool) -> Vec<T> {
    let mut chunk = items.len().div_ceil(2);
    while items.len() > 1 {
        let (mut start, before) = (0, items.len());
        while start < items.len() && Instant::now() < deadline {
            let rest = [&items[..start], &items[items.len().min(start + chunk)..]].concat();
            if !rest.is_empty() && fails(&rest) {
                items = rest;
            } else {
                start += chunk;
            }
        }
        if chunk == 1 && items.len() == before {
            break;
        }
        chunk = chunk.min(items.len()).div_ceil(2);
    }
    items
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn only_what_the_failure_needs_is_left() {
        let mut fails = |bytes: &[u8]| bytes.contains(&b'$') && bytes.contains(&b'-');
        let deadline = Instant::now() + Duration::from_secs(60);
        assert_eq!(minimize(b"*2\r\nGET\r\n$-7\r\nkey\r\n".to_vec(), deadline, &mut fails), b"$-");
    }
}
