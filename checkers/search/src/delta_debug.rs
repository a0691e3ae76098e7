//! Delta debugging: shrinks a counterexample until no piece of it can be removed.

/// Removes ever smaller pieces while the rest is still a counterexample (Zeller & Hildebrandt,
/// *Simplifying and Isolating Failure-Inducing Input*, IEEE Trans. Softw. Eng. 28, 2002). `closed`
/// adds the items that the rest depends on. `contradicts` returns `None` when the budget is spent;
/// the result is then a counterexample, but perhaps not a minimal one.
pub fn minimal<T: Clone>(
    mut all: Vec<T>,
    closed: impl Fn(Vec<T>) -> Vec<T>,
    mut contradicts: impl FnMut(&[T]) -> Option<bool>,
) -> Vec<T> {
    let mut piece = all.len().div_ceil(2);
    while piece > 0 {
        let (mut at, before) = (0, all.len());
        while at < all.len() {
            let end = (at + piece).min(all.len());
            let rest = closed([&all[..at], &all[end..]].concat());
            let is_less = rest.len() < all.len();
            match is_less.then(|| contradicts(&rest)) {
                Some(None) => return all,
                Some(Some(true)) => all = rest,
                _ => at = end,
            }
        }
        // Removing one item may have made another unnecessary, so repeat until nothing changes.
        piece = if piece == 1 && all.len() < before { 1 } else { piece / 2 };
    }
    all
}
