//! The reference of the plan settings that choose a system and a backend, from which the manual is
//! generated.

use plan::reference::{Section, field};

/// Every section of a plan, in the order in which a run uses them, for the manual.
pub fn sections() -> Vec<Section> {
    [vec![ROOT, sut::SYSTEM_SECTION], crate::registry::REGISTRY.sections()].concat()
}
const ROOT: Section = Section {
    when: None,
    path: "",
    about: "The plan as a whole.",
    fields: &[
        runner::NAME_FIELD,
        field("seed", "number", "drawn", "operations, arrivals and faults follow from it"),
        field(
            "testbed",
            "`auto`, `namespaces`, `loopback`, `ssh`, `simulated` or `virtual`",
            "`auto`, or [one that offers the faults](testbeds.md#faults-that-a-testbed-lacks)",
            "where the nodes run; namespaces need root or user namespaces, `ssh` uses other hosts, only our own systems can be simulated, and `virtual` runs any programs in virtual time",
        ),
        local_backend::RELAYS,
        runner::UNTESTED_FIELD,
        runner::UNTRANSLATED_FIELD,
    ],
};
