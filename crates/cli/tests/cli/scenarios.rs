//! Tests HTTP scenarios with the correct and the faulty shop and bank of `examples/`.

use serde_json::Value;

use crate::bench::Bench;

/// In virtual time, which takes a moment and is the same every time.
fn run(plan: &str) -> (i32, Value) {
    Bench::new().run_example(plan, 1, &["testbed=virtual"])
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn stock_and_money_are_checked_from_the_same_steps() {
    testkit::require!(virtual time);
    testkit::require!(&["python3"]);
    for (plan, title) in [("shop", "oversold"), ("bank", "money ")] {
        let (code, results) = run(&format!("{plan}/right"));
        assert_eq!((code, &results["verdict"]), (0, &"valid".into()), "{plan}: {}", results["reasons"]);
        let steps = results["steps"].as_array().expect("steps");
        assert!(steps.iter().all(|step| step["operations"]["ok"].as_u64() > Some(10)), "{}", results["steps"]);
        let scenario = &results["scenarios"][0];
        assert!(scenario["completed"].as_u64() > Some(20) && scenario["duration_us"]["p50"].as_f64() > Some(1e3));
        let (code, results) = run(&format!("{plan}/wrong"));
        let found = results["anomalies"][0]["title"].as_str().unwrap_or_default();
        assert!(code == 1 && found.starts_with(title), "{plan}: {found}, {}", results["reasons"]);
    }
}

/// Knows one name, and has one coupon, which it never takes back.
const COUPON_SERVER: &str = r#"
import os, socket, sys
server = socket.create_server((sys.argv[1], int(sys.argv[2])))
while True:
    with server.accept()[0] as client:
        request = client.recv(4096)
        status = 200 if b"/%E6%B5%8B%E8%AF%95%E7%94%A8%E6%88%B7 " in request else 500
        if b"/redeem" in request:
            status = 409 if os.path.exists(sys.argv[3] + "/used") else 200
            os.makedirs(sys.argv[3] + "/used", exist_ok=True)
        if request:
            client.sendall(b"HTTP/1.1 %d -\r\nConnection: close\r\nContent-Length: 0\r\n\r\n" % status)
"#;

fn coupon_bench(settings: &str) -> Bench {
    let common = "testbed = 'virtual'\nseed = 1\nload.rate = '5/s'\nphases = { warmup = '0s', load = '4s' }\n\
        system = { kind = 'command', start = 'python3 -S server.py {ip} {port} {dir}' }\nworkload.kind = 'scenario'";
    let bench = Bench::new();
    bench.write("server.py", COUPON_SERVER);
    bench.write("plan.toml", &format!("{common}\n{settings}"));
    bench
}

#[test]
fn a_step_that_failed_only_under_a_fault_is_undecided() {
    testkit::require!(virtual time);
    let steps = "{ request = 'POST /redeem', refused = 409, think = '1s' }, { request = 'POST /refund' }";
    let bench = coupon_bench(&format!("workload.scenario = [{{ step = [{steps}] }}]"));
    let run_with_kill = |at: &str| {
        let fault = format!("faults.at=[{{ at = '{at}', lasts = '1s', kind = 'kill', target = 'n1' }}]");
        bench.assize(&["run", "plan.toml", "--set", &fault, "--set", "client.timeout=200ms"])
    };
    run_with_kill("500ms").expect(2).says(&["a fault may have caused that"]);
    run_with_kill("1500ms").expect(1).says(&["never succeeded"]);
}

#[test]
fn chinese_names_reach_the_server_and_the_run_folder() {
    testkit::require!(virtual time);
    let bench = coupon_bench(
        "name = '注册'\nworkload.data.people = { file = 'people.csv', share = true }\n\
         workload.scenario = [{ step = [{ request = 'GET /{people.name}' }] }]",
    );
    std::fs::write(bench.path("people.csv"), b"name\r\n\xb2\xe2\xca\xd4\xd3\xc3\xbb\xa7\r\n").unwrap();
    bench.assize(&["run", "plan.toml"]).refuses(65, &["people.csv`: line 2 is not UTF-8 text; save it as UTF-8"]);
    bench.write("people.csv", "name\r\n测试用户\r\n");
    bench.assize(&["run", "plan.toml"]).expect(0);
    assert!(bench.path("runs/latest").read_link().unwrap().to_string_lossy().ends_with("-注册-1"));
}

#[test]
fn a_cell_that_only_looks_like_a_number_is_refused_in_json() {
    testkit::require!(virtual time);
    let bench = coupon_bench(
        "workload.data.items = { file = 'items.csv', share = true }\n\
         workload.scenario = [{ step = [{ request = 'POST /', body = '{\"price\": {items.price}}' }] }]",
    );
    bench.write("items.csv", "name;price\ntea;5\nrice;19,99\n");
    bench.assize(&["run", "plan.toml"]).refuses(65, &["line 3: `price` has a decimal comma"]);
}
