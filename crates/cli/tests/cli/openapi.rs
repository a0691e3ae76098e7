//! Runs the workloads that are drafted from an OpenAPI file against a server for that file.

use crate::bench::Bench;

const LIBRARY: &str = include_str!("../../../import/testdata/openapi/library.yaml");
const HEAD: &str = r#"
seed = 1
testbed = "virtual"
load.rate = "20/s"
phases = { warmup = "0s", load = "2s" }
system = { kind = "command", nodes = 1, start = "/usr/bin/python3 library.py {ip} {port} BUG" }
"#;

#[test]
#[ignore = "slow: cargo xtask test"]
fn only_a_resource_that_is_gone_is_a_lost_write() {
    testkit::require!(virtual time);
    testkit::require!(&["/usr/bin/python3"]);
    let bench = Bench::new();
    bench.write("library.py", include_str!("openapi/library.py"));
    let write_plan = |resource: &str, bug: &str| {
        let workload = import::openapi::draft_workload(LIBRARY, Some(resource)).expect("a draft");
        bench.write("plan.toml", &(HEAD.replace("BUG", bug) + &workload.sections));
    };
    let run = |resource: &str, bug: &str| {
        write_plan(resource, bug);
        // The server fails its third request on purpose.
        bench.assize(&["run", "plan.toml", "--set", "objectives.error_share=5%"])
    };
    for resource in ["/books", "/gifts", "/orders"] {
        run(resource, "none").expect(0);
        run(resource, "reuses-id").expect(1).says(&["missing from the final read"]);
    }
    for resource in ["/books", "/gifts"] {
        run(resource, "stores-twice").expect(1).says(&["twice"]);
    }
    run("/books", "pages").expect(0);
    // Answers that are not understood would count against a stated bound on errors.
    write_plan("/gifts", "pages");
    bench.assize(&["run", "plan.toml"]).expect(2).says(&["the list has further pages"]);
}
