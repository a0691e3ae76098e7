//! Delta debugging: shrinks a failing list until no piece of it can be removed.
//!
//! Zeller & Hildebrandt, *Simplifying and Isolating Failure-Inducing Input*, IEEE Trans. Softw.
//! Eng. 28, 2002. Only complements are tested: the list without one chunk.

/// The outcome of testing a list from which a chunk was removed.
#[derive(Debug)]
pub enum Attempt<T> {
    /// This list fails. The search goes on with it, so it must be shorter than the last such list.
    Fails(Vec<T>),
    /// The list passes, so the failure needs part of the removed chunk.
    Passes,
    /// The search ends. Its result fails, but is perhaps not minimal.
    OutOfBudget,
}

/// Removes chunks of `chunk` items, then of half as many, and so on down to single items.
pub fn minimize<T: Clone>(mut items: Vec<T>, mut chunk: usize, test: &mut dyn FnMut(Vec<T>) -> Attempt<T>) -> Vec<T> {
    while chunk > 0 {
        let mut start = 0;
        let before = items.len();
        while start < items.len() {
            let end = (start + chunk).min(items.len());
            match test([&items[..start], &items[end..]].concat()) {
                Attempt::Fails(smaller) => items = smaller,
                Attempt::Passes => start = end,
                Attempt::OutOfBudget => return items,
            }
        }
        // Removing one item may have made another unnecessary, so repeat until nothing changes.
        chunk = if chunk == 1 && items.len() < before { 1 } else { chunk / 2 };
    }
    items
}

/// [`minimize`], beginning with halves. `with_dependencies` adds the items that the rest depends
/// on. `fails` returns `None` when the budget is spent.
pub fn minimal<T: Clone>(
    items: Vec<T>,
    with_dependencies: impl Fn(Vec<T>) -> Vec<T>,
    mut fails: impl FnMut(&[T]) -> Option<bool>,
) -> Vec<T> {
    let mut shortest = items.len();
    minimize(items, shortest.div_ceil(2), &mut |rest| {
        let rest = with_dependencies(rest);
        match if rest.len() < shortest { fails(&rest) } else { Some(false) } {
            Some(true) => {
                shortest = rest.len();
                Attempt::Fails(rest)
            }
            Some(false) => Attempt::Passes,
            None => Attempt::OutOfBudget,
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_the_failure_needs_is_left() {
        let fails = |bytes: &[u8]| Some(bytes.contains(&b'$') && bytes.contains(&b'-'));
        assert_eq!(minimal(b"*2\r\nGET\r\n$-7\r\nkey\r\n".to_vec(), |rest| rest, fails), b"$-");
    }
}
