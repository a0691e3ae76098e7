//! Tests that a search honours the objectives of its plan.

use crate::bench::{Bench, with_settings};

/// A counter in a file. After a restart, it refuses requests for `WARM_UP` seconds.
const SERVER: &str = r#"
import os, sys, time
from http.server import BaseHTTPRequestHandler, HTTPServer
os.chdir(sys.argv[3])
serves_from = time.time() + os.path.exists("count") * float(os.environ["WARM_UP"])
count = open("count", "ab", 0)
class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        is_warm = time.time() >= serves_from
        if is_warm and self.command == "POST":
            count.write(b"x")
        body = str(os.path.getsize("count")).encode()
        self.send_response(200 if is_warm else 503)
        self.send_header("Content-Length", len(body))
        self.end_headers()
        self.wfile.write(body)
    do_POST = do_GET
HTTPServer((sys.argv[1], int(sys.argv[2])), Handler).serve_forever()
"#;
const PLAN: &str = "
testbed = 'virtual'
system = { kind = 'command', start = 'python3 -S app.py {ip} {port} {dir}', env.WARM_UP = '4' }
client = { add.request = 'POST /{key}', read.request = 'GET /{key}' }
workload = { kind = 'counter', keys = 1 }
load.rate = '10/s'
phases = { warmup = '0s', load = '20s' }
objectives.recovery = '2s'
explore.faults = ['kill']";

#[test]
#[ignore = "slow: cargo xtask test"]
fn a_missed_recovery_fails_a_search_and_its_saved_plan() {
    testkit::require!(virtual time);
    let bench = Bench::new();
    bench.write("app.py", SERVER);
    bench.write("plan.toml", PLAN);
    let search = ["explore", "plan.toml", "--jobs=1", "--times=6", "--until-invalid", "--minimize-for=10s"];
    bench.assize(&search).expect(1).says(&["objective missed: recovery time"]);
    bench.assize(&["run", "runs/explore/latest/failures/1.toml"]).expect(1).says(&["recovery time"]);
    bench.assize(&with_settings(&search, &["system.env.WARM_UP='0'"])).expect(0);
}
