//! Reads `[virtual.thread_order]`.

use plan::Table;
use plan::reference::{Section, field};
pub use tracer::ThreadOrder;

pub(crate) const SECTION: Section = Section {
    when: None,
    path: "virtual.thread_order",
    about: "Lets threads and goroutines take turns by [random priorities](search.md#orders-of-threads). A search writes this.",
    fields: &[
        field(
            "of",
            "`tests` or `nodes`",
            "`\"tests\"`",
            "whose threads: those of the test commands, or those of the nodes from the load on",
        ),
        field("functions", "list of names", "none", "their entries are switch points too, and in Go their lines"),
        field("limit", "whole number", "`64`", "how often each function or line is a switch point"),
        field("one_in", "whole number", "`50`", "at one in so many switch points, the thread gets the lowest priority"),
        field(
            "changes",
            "list of names",
            "drawn",
            "those change points, each as a place and the number of its pass: `\"pay#2\"`",
        ),
        field("starve", "duration", "none", "for how long the thread at the first change point does not run"),
    ],
};

/// Reads the section, and reports errors to the table.
pub fn from_plan(table: &Table<'_>) -> ThreadOrder {
    let order = ThreadOrder {
        is_for_nodes: table.choice_or_declared(SECTION.fields, "of", &[("tests", false), ("nodes", true)]),
        functions: table.get("functions").unwrap_or_default(),
        limit: table.get_or_declared(SECTION.fields, "limit"),
        one_in: table.get_or_declared(SECTION.fields, "one_in"),
        changes: table.get("changes"),
        starvation: table.get("starve").unwrap_or_default(),
    };
    for (key, value) in [("limit", order.limit), ("one_in", order.one_in)] {
        if value == 0 {
            table.error(key, format!("`{key}` must be at least 1"), "leave it out for the default");
        }
    }
    order
}
