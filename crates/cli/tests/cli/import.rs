//! Tests that imported plans run and send what their source describes, and the export as JTL.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::process::Command;
use std::sync::mpsc::{Receiver, Sender, channel};

use serde_json::{Value, json};

use crate::bench::{Bench, CommandOutput, root};

/// Two iterations of `shop.jmx`.
const SHOP_REQUESTS: &str = r#"GET /login []
POST /login [] user=ann%20b&password=new-word&csrf=t0k3n
GET /home [sid=abc]
GET /api/v2/search?q=green%20tea&tag=a%26b [sid=abc]
GET /items/7 [sid=abc]
GET /items/9 [sid=abc]
POST /api/v2/orders [sid=abc] {"item": "green tea", "count": 1, "note": "{gift}"}
GET /api/v2/search?q=mate&tag=a%26b [sid=abc]
GET /items/7 [sid=abc]
GET /items/9 [sid=abc]
POST /api/v2/orders [sid=abc] {"item": "mate", "count": 2, "note": "{gift}"}
"#;

/// A shop on loopback. It reports each request, with its cookies and its body.
fn serve() -> (u16, Receiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let (sender, requests) = channel();
    let port = listener.local_addr().unwrap().port();
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let sender = sender.clone();
            std::thread::spawn(move || {
                let mut reader = BufReader::new(stream);
                while answer(&mut reader, &sender).is_some() {}
            });
        }
    });
    (port, requests)
}

fn answer(reader: &mut BufReader<TcpStream>, requests: &Sender<String>) -> Option<()> {
    let head: Vec<String> = reader.lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
    let header = |name: &str| head.iter().find_map(|line| line.strip_prefix(name));
    let mut body = vec![0; header("Content-Length: ").map_or(0, |length| length.parse().unwrap())];
    reader.read_exact(&mut body).ok()?;
    let request = head.first()?.trim_end_matches(" HTTP/1.1");
    let values = Vec::from_iter(["Cookie: ", "X-XSRF-TOKEN: ", "If-Match: "].into_iter().filter_map(header));
    let line = format!("{request} [{}] {}", values.join(" "), String::from_utf8_lossy(&body));
    requests.send(format!("{}\n", line.trim())).ok()?;
    let status = match request {
        "POST /login" => "302 Found\r\nLocation: /home\r\nSet-Cookie: sid=abc",
        "GET /app" => "200 OK\r\nSet-Cookie: XSRF-TOKEN=bmV3LXRva2VuLTE%3D; Path=/",
        "POST /notes" => "201 Created\r\nLocation: http://shop.test/notes/81\r\nETag: \"new\"",
        "POST /carts" => "303 See Other\r\nLocation: /carts/82/view",
        "GET /items/9" => "404 Not Found",
        _ => "200 OK",
    };
    let page = r#"Welcome <input name="csrf" value="t0k3n"> <a data-id="7"> <a data-id="9">"#;
    write!(reader.get_mut(), "HTTP/1.1 {status}\r\nContent-Length: {}\r\n\r\n{page}", page.len()).ok()
}

fn sample(name: &str) -> String {
    std::fs::read_to_string(root().join("crates/import/testdata").join(name)).unwrap()
}

fn run(bench: &Bench, arguments: &[&str]) -> CommandOutput {
    let variables = ["PASSWORD", "API_KEY"].map(|name| (name, "new-word"));
    CommandOutput::of(bench.command(arguments).envs(variables).output().unwrap())
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn a_jmeter_plan_sends_its_requests_and_its_results_are_jtl() {
    let bench = Bench::new();
    let (port, requests) = serve();
    ["shop.jmx", "items.csv"].iter().for_each(|name| bench.write(name, &sample(name)));
    bench.assize(&["import", "shop.jmx", "-J", &format!("port={port}")]).expect(0).says(&["wrote shop.toml"]);
    bench.assize(&["import", "shop.jmx"]).refuses(64, &["exists already"]);
    run(&bench, &["run", "shop.toml", "--set", "system.settle=0s", "--set", "objectives.error_share=20%"]).expect(0);
    assert_eq!(String::from_iter(requests.try_iter()), SHOP_REQUESTS);
    let jtl = bench.assize(&["export", "--format", "jtl"]).expect(0).out;
    let rows: Vec<Vec<&str>> = jtl.lines().map(|line| line.split(',').collect()).collect();
    assert!(rows[1][0].parse::<u64>().unwrap() > 1_700_000_000_000, "{jtl}");
    let columns = |row: &Vec<&str>| [2, 3, 7, 12].map(|column| row[column]).join(",");
    let rows: Vec<String> = rows.iter().map(columns).collect();
    assert_eq!(rows[..2], ["label,responseCode,success,allThreads", "Buyers: Form,OK,true,1"], "{jtl}");
    assert_eq!((&*rows[5], rows.len()), ("Buyers: Item,404,false,1", 11), "{jtl}");
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn an_assertion_that_is_not_translated_prevents_a_pass_until_it_is_accepted() {
    let bench = Bench::new();
    let (port, _requests) = serve();
    let script = r#"<JSR223Assertion testname="paid"/><hashTree/><HTTPSamplerProxy"#;
    bench.write("shop.jmx", &sample("shop.jmx").replacen("<HTTPSamplerProxy", script, 1));
    bench.write("items.csv", &sample("items.csv"));
    bench.assize(&["import", "shop.jmx", "-J", &format!("port={port}")]).expect(0);
    // The server does not know every item.
    let arguments = ["run", "shop.toml", "--set", "system.settle=0s", "--set", "objectives.error_share=50%"];
    run(&bench, &arguments).expect(2).says(&["`JSR223Assertion paid` was not tested"]);
    run(&bench, &[&arguments[..], &["--set", "untested=['untranslated-assertion']"]].concat()).expect(0);
}

#[test]
fn the_lines_of_a_data_file_may_end_in_carriage_returns() {
    let bench = Bench::new();
    bench.write("shop.jmx", &sample("shop.jmx"));
    let [usual, of_mac] = ["\n", "\r"].map(|end| {
        bench.write("items.csv", &sample("items.csv").replace('\n', end));
        bench.assize(&["import", "shop.jmx", "-o", "-"]).expect(0).out
    });
    assert_eq!(usual, of_mac);
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn the_plan_of_a_recording_is_accepted() {
    let bench = Bench::new();
    let (port, requests) = serve();
    bench.write("shop.har", &sample("shop.har").replace("https://shop.test", &format!("http://127.0.0.1:{port}")));
    bench.assize(&["import", "shop.har"]).expect(0);
    run(&bench, &["try", "shop.toml"]).says(&["GET /login"]);
    assert_eq!(requests.try_recv().unwrap(), "GET /login []\n");
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn the_plan_of_a_recording_sends_the_values_of_new_headers() {
    let bench = Bench::new();
    let (port, requests) = serve();
    let entry = |method: &str, path: &str, sent: &[[&str; 2]], status: u16, got: &[[&str; 2]]| {
        let headers =
            |pairs: &[[&str; 2]]| Value::from_iter(pairs.iter().map(|it| json!({"name": it[0], "value": it[1]})));
        let request =
            json!({"method": method, "url": format!("http://127.0.0.1:{port}{path}"), "headers": headers(sent)});
        json!({"request": request, "response": {"status": status, "headers": headers(got)}})
    };
    let entries = [
        entry("GET", "/app", &[], 200, &[["Set-Cookie", "XSRF-TOKEN=b2xkLXRva2VuLTE%3D"]]),
        entry(
            "POST",
            "/notes",
            &[["X-XSRF-TOKEN", "b2xkLXRva2VuLTE="]],
            201,
            &[["Location", "/notes/5"], ["etag", "1"]],
        ),
        entry("PUT", "/notes/5", &[["If-Match", "1"]], 500, &[]),
        entry("POST", "/carts", &[], 303, &[["Location", "/carts/6/view"]]),
        entry("GET", "/carts/6/view", &[], 200, &[]),
        entry("DELETE", "/carts/6", &[], 404, &[]),
    ];
    bench.write("app.har", &json!({"log": {"entries": entries}}).to_string());
    bench.assize(&["import", "app.har"]).expect(0);
    run(&bench, &["try", "app.toml"]).expect(0);
    let expected = r#"GET /app []
POST /notes [COOKIE bmV3LXRva2VuLTE=]
PUT /notes/81 [COOKIE "new"]
POST /carts [COOKIE]
GET /carts/82/view [COOKIE]
DELETE /carts/82 [COOKIE]
"#;
    assert_eq!(String::from_iter(requests.try_iter()), expected.replace("COOKIE", "XSRF-TOKEN=bmV3LXRva2VuLTE%3D"));
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn a_value_is_taken_from_an_error_and_stays_secret() {
    let bench = Bench::new();
    let (port, requests) = serve();
    let plan = r#"
        system = { endpoints = ["127.0.0.1:PORT"], settle = "0s" }
        load = { profile = "closed", processes = 1, iterations = 1 }
        phases.warmup = "0s"
        [workload]
        kind = "scenario"
        on_error = "continue"
        take_on_error = true
        [[workload.scenario]]
        step = [
          { request = "GET /items/9", take = { code = "status", csrf = "css input @value" } },
          { request = "GET /after/{code}/{csrf}" },
        ]"#;
    bench.write("plan.toml", &plan.replace("PORT", &port.to_string()));
    for command in ["try", "run"] {
        let ended = bench.assize(&[command, "plan.toml"]);
        let said = ended.out + &ended.err;
        assert!(requests.try_iter().any(|request| request == "GET /after/404/t0k3n []\n"), "{said}");
        assert!(said.contains("was answered with status 404") && !said.contains("t0k3n"), "{said}");
    }
    let history = bench.assize(&["export", "--format", "jsonl"]).expect(0).out;
    assert!(history.contains("/after/404/") && !history.contains("t0k3n"), "{history}");
}

/// Runs its arguments beside a server at 192.0.2.1, in a network namespace of its own. The server logs each request.
const WITH_OTHER_MACHINE: &str = r#"
import socket, subprocess, sys, threading
subprocess.run("ip link set lo up && ip address add 192.0.2.1/32 dev lo", shell=True, check=True)
def serve(server):
    while True:
        with server.accept()[0] as connection, open("requests", "ab") as log:
            log.write(connection.recv(9999).split(b" HTTP")[0])
            log.flush()
            connection.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\nConnection: close\r\n\r\n")
threading.Thread(target=serve, args=[socket.create_server(("", 8000))], daemon=True).start()
sys.exit(subprocess.run(sys.argv[1:]).returncode)
"#;

/// The output of assize, and the requests that it has sent.
fn beside_other_machine(bench: &Bench, arguments: &[&str]) -> (CommandOutput, String) {
    bench.write("requests", "");
    let assize = bench.command(arguments);
    let mut command = Command::new("unshare");
    command.args(["--map-root-user", "--net", "python3", "-c", WITH_OTHER_MACHINE]);
    command.arg(assize.get_program()).args(arguments).current_dir(bench.path(""));
    command.envs(assize.get_envs().filter_map(|(name, value)| Some((name, value?))));
    let output = CommandOutput::of(command.output().unwrap());
    (output, std::fs::read_to_string(bench.path("requests")).unwrap())
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn an_imported_plan_writes_only_to_the_hosts_that_are_allowed() {
    testkit::require!(&["python3", "unshare", "ip"], root = true);
    let bench = Bench::new();
    let request = json!({"method": "DELETE", "url": "http://192.0.2.1:8000/a"});
    let http_sampler = r#"<jmeterTestPlan><hashTree><TestPlan/><hashTree><ThreadGroup/><hashTree><HTTPSamplerProxy>
        <stringProp name="HTTPSampler.path">http://192.0.2.1:8000/a</stringProp>
        <stringProp name="HTTPSampler.method">DELETE</stringProp>
        </HTTPSamplerProxy><hashTree/></hashTree></hashTree></hashTree></jmeterTestPlan>"#;
    for (name, text) in [
        ("har", &*json!({"log": {"entries": [{"request": request}]}}).to_string()),
        ("jmx", http_sampler),
        (
            "further",
            "curl http://127.0.0.1:8000/b\ncurl http://127.0.0.1:8000/c\ncurl -X DELETE http://192.0.2.1:8000/a",
        ),
    ] {
        let plan = format!("{name}.toml");
        bench.write(name, text);
        bench.assize(&["import", name]).expect(0);
        let capacity = ["capacity", &plan, "--set=load={ rate = '1/s' }", "--set=client.processes=1"];
        let other_host = "--set=workload.allow_remote=['192.0.2.2']";
        for command in [&["try", &plan][..], &["run", &plan], &capacity, &["try", &plan, other_host]] {
            let (output, requests) = beside_other_machine(&bench, command);
            output.refuses(69, &["writes to `192.0.2.1:8000`", "--set 'workload.allow_remote=["]);
            assert_eq!(requests, "", "{command:?}");
        }
        let (output, requests) =
            beside_other_machine(&bench, &["try", &plan, "--set=workload.allow_remote=['192.0.2.1']"]);
        output.expect(0);
        assert!(requests.contains("DELETE /a"), "{requests}");
    }

    bench.write("reads", "curl http://192.0.2.1:8000/a");
    bench.assize(&["import", "reads"]).expect(0);
    assert_eq!(beside_other_machine(&bench, &["try", "reads.toml"]).1, "GET /a");

    bench.write("openapi.json", r#"{"openapi": "3.0.0", "paths": {"/a": {"post": {}}}}"#);
    let (output, requests) =
        beside_other_machine(&bench, &["explore", "http://192.0.2.1:8000", "--openapi=openapi.json"]);
    output.refuses(69, &[r#"--set 'api.allow_remote=["192.0.2.1:8000"]'"#]);
    assert_eq!(requests, "");
}
