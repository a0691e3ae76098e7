//! Runs the plan that is drafted for an application with a database.

use crate::bench::{Bench, with_settings};
use crate::compose::TestImage;

const FILE: &str = r#"
x-common: &common { image: IMAGE, volumes: ["/usr:/usr:ro", "/lib:/lib:ro", "./server.py:/server.py:ro"] }
services:
  app: { <<: *common, command: "/usr/bin/python3 -S /server.py 8000 ${USE:-never}", ports: [8000], depends_on: [db] }
  db: { <<: *common, command: /usr/bin/python3 -S /server.py 5432 is-database, expose: [5432] }
"#;

#[test]
#[ignore = "needs Docker: cargo xtask test"]
fn an_application_waits_for_its_database_and_its_requests_must_reach_it() {
    let Some(image) = TestImage::with("an_application_waits", &["/usr/bin/python3"]) else { return };
    let bench = Bench::new();
    bench.write("compose.yaml", &FILE.replace("IMAGE", image.name()));
    bench.write("server.py", include_str!("drafts.py"));
    bench.assize(&["new", "system", "shop", "--from", "compose.yaml"]).expect(0);
    let run = |setting: &str| {
        bench.assize(&with_settings(&["run", "shop.toml", "--seed=1"], &["testbed=virtual", "load.rate=1/s", setting]))
    };
    run("system.env.USE=in-requests").expect(0);
    run("system.env.USE=never").expect(2).says(&["no request has reached `db`"]);
    run("system.env.USE=in-background").expect(2).says(&["no request has reached `db`"]);
    run("system.start_first=[]").refuses(69, &["`app` may have called `db` too early"]);
}
