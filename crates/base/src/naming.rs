//! Custom node names, for systems that do not call their nodes `n1`, `n2`, ...

use std::cell::RefCell;

use crate::NodeId;
use crate::Problem;

thread_local! {
    static NAMES: RefCell<Vec<String>> = const { RefCell::new(Vec::new()) };
}

/// A guard that makes this thread print and parse [`NodeId`]s by custom names instead of `n1`,
/// `n2`, ... Threads started with [`thread`](crate::thread) inherit the names, so reports, logs and
/// folders use them. Numeric ids do not change.
#[must_use]
#[derive(Debug)]
pub struct NodeNames {
    before: Vec<String>,
}

impl NodeNames {
    /// The names of all nodes, by index. An empty list means `n1`, `n2` and so on.
    pub fn set(names: &[String]) -> NodeNames {
        NodeNames { before: NAMES.replace(names.to_vec()) }
    }
}

impl Drop for NodeNames {
    fn drop(&mut self) {
        NAMES.set(std::mem::take(&mut self.before));
    }
}

/// The names that this thread uses.
pub(crate) fn current() -> Vec<String> {
    NAMES.with_borrow(Vec::clone)
}

/// Calls `show` with the custom name of the node with this index, if it has one.
pub(crate) fn with_name<T>(index: usize, show: impl FnOnce(Option<&str>) -> T) -> T {
    NAMES.with_borrow(|names| show(names.get(index).map(String::as_str)))
}

/// Looks up a node by its custom name; `None` if no custom names are set.
pub(crate) fn find(name: &str) -> Option<Result<NodeId, Problem>> {
    NAMES.with_borrow(|names| {
        let index = names.iter().position(|custom| custom == name);
        let all = || names.iter().map(|name| format!("`{name}`")).collect::<Vec<_>>().join(", ");
        let unknown = || Problem::new(format!("`{name}` is not a node"), format!("nodes are {}", all()));
        (!names.is_empty()).then(|| index.map(|index| NodeId(index as u16)).ok_or_else(unknown))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_have_other_names_for_a_while() {
        let read = |text: &str| text.parse::<NodeId>();
        let names = NodeNames::set(&["n0".into(), "n1".into()]);
        assert_eq!((NodeId(1).to_string(), read("n1")), ("n1".into(), Ok(NodeId(1))));
        assert_eq!(read("n2").unwrap_err().to_string(), "`n2` is not a node; nodes are `n0`, `n1`");
        drop(names);
        assert_eq!((NodeId(1).to_string(), read("n1")), ("n2".into(), Ok(NodeId(0))));
    }
}
