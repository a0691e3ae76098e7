//! Where the runs of a search take place, and which ways to save time that allows.

use plan::Table;
use run::RunPlan;

/// How the nodes of a plan are run.
pub(crate) struct PlanTestbed {
    /// Whether they run under the tracer, in virtual time.
    pub is_traced: bool,
    /// Whether the system runs already.
    pub is_attached: bool,
    /// Whether the system is a Compose project, whose first start is no part of the test.
    pub has_containers: bool,
    /// Whether the plan comes from `assize explore -- COMMAND`.
    pub is_for_command: bool,
    /// Whether the command of the nodes names no `{dir}`, so that all runs may use one folder.
    pub may_share_data: bool,
    pub may_take_shortcuts: bool,
    /// Why the search cannot choose `virtual.saved_start`, if it cannot.
    pub saved_start_obstacle: Option<&'static str>,
    /// Whether the first start may leave keys that are only in the memory of a Redis.
    pub may_fill_redis: bool,
    /// Whether `virtual.disk` is `posix`.
    pub has_posix_disk: bool,
}

impl PlanTestbed {
    pub(super) fn from_plan(plan: &RunPlan, root: &Table<'_>) -> PlanTestbed {
        let is_traced = plan.backend.name == virtual_backend::NAME;
        PlanTestbed {
            is_traced,
            is_attached: is_attached(plan),
            has_containers: plan.system.transport() == sut::Transport::Containers,
            is_for_command: is_traced && root.section("virtual").get("tests_inherit") == Some(true),
            may_share_data: root.section("system").get::<String>("start").is_some_and(|it| !it.contains("{dir}")),
            may_take_shortcuts: is_traced && root.section("virtual").get("shortcuts") != Some(false),
            saved_start_obstacle: saved_start_obstacle(plan),
            may_fill_redis: virtual_backend::saved_start::may_fill_redis(plan),
            has_posix_disk: root.section("virtual").get::<String>("disk").is_some_and(|disk| disk == "posix"),
        }
    }
}

pub(super) fn is_attached(plan: &RunPlan) -> bool {
    matches!(plan.system.info().launch, sut::Launch::Attached(_))
}

fn saved_start_obstacle(plan: &RunPlan) -> Option<&'static str> {
    if plan.settings.has("virtual.saved_start") {
        return Some("the plan sets `virtual.saved_start`");
    }
    virtual_backend::saved_start::obstacle(plan)
}
