//! Tests of the plan reader that need real systems and the built-in plans.

use plan::{Diagnostics, Document};
use runner::{PlanSource, RunPlan};

use run::registry::{REGISTRY, sections};

mod conversation;
mod declared_types;
mod postgres;
mod resp;
mod simulated;

fn read(source: &PlanSource<'_>) -> Result<RunPlan, Diagnostics> {
    REGISTRY.read_plan(source)
}

#[test]
fn every_built_in_plan_is_read_and_every_setting_is_documented() {
    for plan in run::registry::plans::PLANS {
        let name = format!("plans/{}.toml", plan.name);
        let document = Document::parse_with(&name, plan.text, &run::registry::plans::load).expect("parses");
        assert!(REGISTRY.read_sections(&document).is_some(), "{name}");
        document.finish().unwrap_or_else(|error| panic!("{error}"));
        // A system of commands has ports, variables and files that its author names.
        if !document.has("system.start") {
            let mut undocumented = plan::reference::undocumented(&document, &sections());
            // The keys of that table are the paths of other settings.
            undocumented.retain(|path| !path.starts_with("explore.settings."));
            assert_eq!(undocumented, [""; 0], "{name}");
        }
    }
}

#[test]
fn faults_of_an_unknown_system_are_not_checked_against_its_nodes() {
    let text = "[system]\nkind = \"raft-kvv\"\n[load]\nrate = \"100/s\"\n[[faults.at]]\nat = \"2s\"\nlasts = \"1s\"\n\
                    kind = \"partition\"\ntarget = \"minority\"\n";
    let error = read(&PlanSource { name: "plan.toml", text, ..PlanSource::default() }).err().expect("no such system");
    let error = error.to_string();
    assert!(error.contains("there is no `raft-kvv`") && !error.contains("no effect"), "{error}");
}

#[test]
fn reports_call_nodes_by_the_names_that_a_plan_gives_them() {
    let shown = |setting: &str| {
        let text = format!(
            "testbed = \"virtual\"\n[system]\nkind = \"maelstrom\"\nworkload = \"broadcast\"\nbin = \"node\"\n{setting}\n\
                 [workload]\nkind = \"set-full\"\n[load]\nrate = \"10/s\"\n"
        );
        let plan = read(&PlanSource { name: "plan.toml", text: &text, ..PlanSource::default() });
        let plan = plan.unwrap_or_else(|error| panic!("{error}"));
        let _names = plan.system.use_node_names();
        let mut router =
            plan.system.driver.stdio_protocol().expect("it has no sockets").router(plan.load.client.timeout, plan.seed);
        router.node_started(base::Time::ZERO, 0);
        router.deliver(base::Time::ZERO);
        (router.take_log().remove(0).to, base::NodeId(0).to_string())
    };
    assert_eq!(shown("names = [\"n0\", \"n1\"]"), ("n0".into(), "n0".into()));
    // As in run folders that count from n1, whatever the nodes do.
    assert_eq!(shown("first = 0"), ("n0".into(), "n1".into()));
}

#[test]
fn the_effective_plan_is_its_own_effective_plan() {
    for plan in run::registry::plans::PLANS {
        let name = format!("plans/{}.toml", plan.name);
        let first =
            read(&PlanSource { name: &name, text: plan.text, seed: Some(7), ..PlanSource::default() }).expect("reads");
        let source = PlanSource { name: "plan.toml", text: &first.effective, ..PlanSource::default() };
        let second = read(&source).unwrap_or_else(|error| panic!("{name}: {error}"));
        assert_eq!(second.effective, first.effective, "{name}");
        assert_eq!(second.schedule.faults, first.schedule.faults, "{name}");
        let parsed = Document::parse("plan.toml", &first.effective).expect("parses");
        assert_eq!(first.settings.document().effective(), parsed.effective(), "{name}: the tree is the text");
    }
}

#[test]
fn every_plan_of_our_store_takes_every_workload() {
    for plan in run::registry::plans::PLANS.iter().filter(|plan| plan.text.contains("raft-kv")) {
        for workload in workload::WORKLOADS.iter().filter(|workload| workload.stands_alone()) {
            let set = [("workload.kind".to_string(), workload.name.to_string())];
            let source = PlanSource { name: plan.name, text: plan.text, set: &set, seed: Some(1) };
            let read = read(&source).unwrap_or_else(|error| panic!("{}: {error}", plan.name));
            assert_eq!(read.load.workload.name, workload.name);
        }
    }
    let set = [("workload.kind".to_string(), "set".to_string())];
    let text = "system.kind = 'raft-kv'\nload.rate = '1/s'\nobjectives.model = 'linearizable'\n\
                    workload = { value_size = '64B', keys = 3 }";
    let read =
        read(&PlanSource { name: "my.toml", text, set: &set, seed: None }).unwrap_or_else(|error| panic!("{error}"));
    assert_eq!(read.warnings, ["`workload.value_size` of the plan means nothing to `set`, and is left out"]);
}
