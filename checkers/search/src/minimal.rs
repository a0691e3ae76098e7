//! From a contradiction to one that is none any more when any piece of it is taken away.

/// Takes away ever smaller pieces while the rest still contradicts itself (Zeller & Hildebrandt,
/// *Simplifying and Isolating Failure-Inducing Input*, IEEE Trans. Softw. Eng. 28, 2002). `closed`
/// adds what must stay with some of them. `contradicts`: `None` if no more may be spent; what is
/// left then is a contradiction, but perhaps not the smallest.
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
        // What is gone may have been all that another one was needed for.
        piece = if piece == 1 && all.len() < before { 1 } else { piece / 2 };
    }
    all
}
