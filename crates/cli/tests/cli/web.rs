//! Tests scenarios and `assize load` against local web servers: cookies, redirects, data files and
//! secrets.

use std::io::Write as _;
use std::path::Path;
use std::sync::{Arc, Mutex};

use flate2::write::GzEncoder;
use testkit::http::{HttpRequest, Server, Then};

use crate::bench::{Bench, CommandOutput};

/// A server, and the requests that it got.
struct Site {
    server: Server,
    seen: Arc<Mutex<Vec<HttpRequest>>>,
}

impl Site {
    /// `answer` gives the status with any header lines, and the body.
    fn start(answer: impl Fn(&HttpRequest) -> (String, Vec<u8>) + Send + Sync + 'static) -> Site {
        let seen = Arc::new(Mutex::new(Vec::new()));
        let log = Arc::clone(&seen);
        let server = Server::start(move |asked| {
            log.lock().expect("no panic").push(asked.clone());
            let (head, body) = answer(asked);
            let head = format!("HTTP/1.1 {}\r\nContent-Length: {}\r\n\r\n", head.replace('\n', "\r\n"), body.len());
            ([head.into_bytes(), body].concat(), Then::Keep)
        });
        Site { server, seen }
    }

    /// Pages by path; all others are empty.
    fn with_pages(pages: &'static [(&str, &str, &str)]) -> Site {
        Site::start(|asked| {
            let (_, head, body) = pages.iter().find(|page| page.0 == asked.path).unwrap_or(&("", "200", ""));
            (head.to_string(), body.as_bytes().to_vec())
        })
    }

    fn seen(&self) -> Vec<HttpRequest> {
        self.seen.lock().expect("no panic").clone()
    }

    /// Writes a plan in which one user goes through the steps twice.
    fn plan(&self, bench: &Bench, settings: &str, steps: &[&str]) {
        let steps: String = steps.iter().map(|step| format!("[[workload.scenario.step]]\n{step}\n")).collect();
        let plan = format!(
            "system.endpoints = ['{}']\nload.rate = '2/s'\nclient.processes = 1\nworkload.kind = 'scenario'\n\
             phases = {{ warmup = '0s', load = '1s', settle = '0s' }}\n{settings}\n[[workload.scenario]]\nname = 's'\n{steps}",
            self.server.address
        );
        bench.write("plan.toml", &plan);
    }
}

fn run(bench: &Bench, variables: &[(&str, &str)]) -> CommandOutput {
    CommandOutput::of(bench.command(&["run", "plan.toml"]).envs(variables.iter().copied()).output().expect("it runs"))
}

/// Fails if the terminal, an export or a file of the last run has one of the secrets. The nodes' own
/// files may.
#[track_caller]
fn assert_hidden(bench: &Bench, ended: &CommandOutput, secrets: &[&str]) {
    fn files(path: &Path, found: &mut Vec<(String, String)>) {
        match std::fs::read_dir(path) {
            _ if path.ends_with("nodes") => {}
            Ok(entries) => entries.flatten().for_each(|entry| files(&entry.path(), found)),
            Err(_) => {
                let bytes = std::fs::read(path).expect("a file");
                found.push((path.display().to_string(), String::from_utf8_lossy(&bytes).into_owned()));
            }
        }
    }
    let mut texts = vec![("the terminal".to_string(), format!("{}{}", ended.out, ended.err))];
    texts.push(("the export".into(), bench.assize(&["export", "--format", "jsonl"]).out));
    files(&bench.path("runs/latest"), &mut texts);
    for (name, text) in &texts {
        assert_eq!(secrets.iter().find(|secret| text.contains(**secret)), None, "in {name}");
    }
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn a_user_keeps_cookies_and_follows_redirects_and_links_like_a_browser() {
    let site = Site::with_pages(&[
        ("/in", "302\nLocation: app/in\nSet-Cookie: sid=1; Path=/app\nSet-Cookie: old=1", ""),
        ("/app/in", "200\nSet-Cookie: here=2\nContent-Type: text/html", "<a href=\"list?a=1&amp;b=2\">R&amp;D</a>"),
        ("/app/list?a=1&b=2", "200\nSet-Cookie: old=; Path=/; Expires=Sun, 02 Jan 2005 00:00:00 GMT", ""),
        ("/buy", "302\nLocation: /sold-out", ""),
    ]);
    let bench = Bench::new();
    let log_in = "request = 'POST /in'\ncheck.text = 'R&D'\ntake = { id = 'cookie sid', next = 'text href=\"*\"' }";
    let steps =
        [log_in, "request = 'GET {next}'\nheaders = ['Cookie: copy={id}']", "request = 'PUT /buy'\nrefused = 302"];
    site.plan(&bench, "", &steps);
    run(&bench, &[]);
    let line = |asked: &HttpRequest| {
        format!("{} {} {}", asked.method, asked.path, asked.headers.get("cookie").map_or("-", |it| it))
    };
    let once =
        ["POST /in -", "GET /app/in sid=1; old=1", "GET /app/list?a=1&b=2 sid=1; here=2; old=1; copy=1", "PUT /buy -"];
    assert_eq!(site.seen().iter().map(line).collect::<Vec<_>>(), [once, once].concat());
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn a_redirect_goes_to_the_node_that_it_names_and_not_for_ever() {
    let bench = Bench::new();
    let leader = Site::with_pages(&[("/loop", "302\nLocation: /loop", "")]);
    let address = leader.server.address;
    let follower = Site::start(move |asked| (format!("307\nLocation: http://{address}{}", asked.path), Vec::new()));
    follower.plan(&bench, "", &["request = 'POST /write'\nbody = 'x'", "request = 'GET /loop'"]);
    let endpoints = format!("system.endpoints=['{}', '{address}']", follower.server.address);
    let ended = bench.assize(&["run", "plan.toml", "--set", &endpoints]);
    assert_eq!(leader.seen().iter().filter(|asked| asked.method == "POST" && asked.body == "x").count(), 2);
    assert!(ended.out.contains("redirected more than 20 times"), "{}", ended.out);
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn compressed_answers_are_checked_and_exports_name_the_steps() {
    let site = Site::start(|_| {
        let mut gzip = GzEncoder::new(Vec::new(), flate2::Compression::fast());
        gzip.write_all(br#"{"price": 20.0}"#).expect("written");
        ("200\nContent-Encoding: gzip".into(), gzip.finish().expect("written"))
    });
    let bench = Bench::new();
    let step = "request = 'GET /{unique}'\nname = 'look'\ncheck.json = { '/price' = 20.0 }";
    site.plan(&bench, "", &[step, step]);
    run(&bench, &[]).expect(0);
    run(&bench, &[]).expect(0);
    assert_ne!(site.seen()[0].path, site.seen()[4].path, "another seed, other numbers");
    for (format, name) in [("csv", ",s: look (2),"), ("hlog", "Tag=s:look_(2),"), ("openmetrics", "step=\"look (2)\"")]
    {
        let export = bench.assize(&["export", "--format", format]).expect(0).out;
        assert!(export.contains(name), "{export}");
    }
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn rows_that_are_no_users_are_left_out_or_refused() {
    let bench = Bench::new();
    let site = Site::with_pages(&[]);
    site.plan(&bench, "workload.data.d.file = 'rows'", &["request = 'PUT /{d.id}'\nbody = '[{d.price}]'"]);
    bench.write("rows", "sep=;\nPrices of May\n\nid;price\n;EUR\ntea;1.50\nTotal;1.50\n");
    let out = run(&bench, &[]).expect(0).out;
    assert!(out.contains("line 5 looks like a row of units") && out.contains("line 7 looks like a total"), "{out}");
    assert!(site.seen().iter().all(|asked| asked.path == "/tea" && asked.body == "[1.50]"));
    for (rows, message) in [
        ("{\"id\": 1, \"price\": 1}\n{\"Id\": 2, \"price\": 1}", "line 2 has no `id`"),
        ("id,price\n1,1\n,2", "line 3: `id` is empty"),
    ] {
        bench.write("rows", rows);
        let err = run(&bench, &[]).expect(65).err;
        assert!(err.contains(message), "{err}");
    }
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn secrets_reach_the_server_and_nothing_that_assize_writes() {
    let site = Site::start(|asked| match &*asked.path {
        "/login" => ("200\nSet-Cookie: sid=cookie-value".into(), br#"{"t": "taken-value"}"#.to_vec()),
        _ => (
            "200".into(),
            format!("{} {} {}", asked.headers["cookie"], asked.headers["authorization"], asked.body).into(),
        ),
    });
    let bench = Bench::new();
    bench.write("users.csv", "name,password,iban\nann,\"column&value\",marked-value\n");
    let log_in = "request = 'POST /login'\nheaders = ['X-Api-Key: written-value']\n\
                  form = { a = '{u.password}', b = '{u.iban}' }\ntake.t = '/t'";
    let echo = "request = 'POST /echo'\nheaders = ['Authorization: Bearer {t}']\nbody = '[\"{env.KEY}\"]'\ncheck.text = 'no {u.iban}'";
    site.plan(&bench, "workload.data.u = { file = 'users.csv', secret = ['iban'] }", &[log_in, echo]);
    assert!(run(&bench, &[]).expect(65).err.contains("the environment variable `KEY` is not set"));
    let ended = run(&bench, &[("KEY", "variable\"value")]).expect(1);
    let seen = site.seen();
    assert_eq!((&*seen[0].body, &*seen[0].headers["x-api-key"]), ("a=column%26value&b=marked-value", "written-value"));
    assert_eq!((&*seen[1].body, &*seen[1].headers["authorization"]), (r#"["variable\"value"]"#, "Bearer taken-value"));
    assert!(ended.out.contains("sid=[redacted] Bearer [redacted]"), "{}", ended.out);
    assert_hidden(&bench, &ended, &["-value", "column%26", "column&", "variable\\"]);
    bench.assize(&["check", "runs/latest"]).expect(1);
    bench.assize(&["report", "runs/latest"]).expect(1);
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn secret_values_that_are_checked_keep_their_equality() {
    for (stale, code) in [(false, 0), (true, 1)] {
        let held = Mutex::new(String::new());
        let site = Site::start(move |asked| {
            let mut held = held.lock().expect("no panic");
            if asked.method == "PUT" && (!stale || held.is_empty()) {
                held.clone_from(&asked.body);
            }
            ("200".into(), held.as_bytes().to_vec())
        });
        let bench = Bench::new();
        bench.write("users.csv", "pin\nfirst-value\nsecond-value\n");
        let write = "request = 'PUT /'\nbody = '{u.pin}'\nmeans = { function = 'write', key = 1, value = '{u.pin}' }";
        let read = "request = 'GET /'\ntake.v = 'body'\nmeans = { function = 'read', key = 1, value = '{v}' }";
        site.plan(&bench, "workload.data.u.file = 'users.csv'", &[write, read]);
        assert_hidden(&bench, &run(&bench, &[]).expect(code), &["first-value", "second-value"]);
    }
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn variables_work_in_endpoints_templates_and_commands() {
    let bench = Bench::new();
    let site = Site::start(|asked| ("500".into(), asked.path.clone().into()));
    let client = "client.get = { request = 'GET /{key}?k={env.KEY}', headers = ['X: {env.KEY}'] }\n\
                  workload.mix.read = '100%'\nload.rate = '20/s'\nphases = { warmup = '0s', load = '300ms', settle = '0s', final_reads = false }";
    let address = site.server.address.to_string();
    let variables = [("KEY", "it's-a-value"), ("AT", &address)];
    bench.write("plan.toml", &format!("system.endpoints = ['http://{{env.AT}}']\n{client}"));
    let ended = run(&bench, &variables);
    let first = &site.seen()[0];
    assert!(first.path.ends_with("?k=it%27s-a-value") && first.headers["x"] == "it's-a-value", "{first:?}");
    assert_hidden(&bench, &ended, &["a-value", &address]);
    assert_eq!(bench.assize(&["report", "runs/latest"]).code, ended.code);

    bench.write(
        "plan.toml",
        &format!("system = {{ kind = 'command', start = 'echo {{addr}} got {{env.KEY}}; exit 3' }}\n{client}"),
    );
    for testbed in ["testbed=loopback", "testbed=virtual"] {
        let output = bench.command(&["run", "plan.toml", "--set", testbed]).envs(variables).output();
        let ended = CommandOutput::of(output.expect("it runs")).expect(69);
        assert!(ended.err.contains("got {env.KEY}"), "{}", ended.err);
        assert_hidden(&bench, &ended, &["a-value"]);
        let log = std::fs::read_to_string(bench.path("runs/latest/nodes/n1/log")).expect("a log");
        assert!(log.contains("got it's-a-value"), "{log}");
    }
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn load_takes_a_host_credentials_inclusive_limits_and_large_bodies() {
    let bench = Bench::new();
    let site = Site::start(|_| ("200".into(), vec![0; 65 << 20]));
    let url = format!("http://me:a-value@{}/", site.server.address);
    let pace = ["-R", "1/s", "-c", "1", "-z", "1s", "--warmup", "0s", "--timeout", "30s", "--json"];
    let ended =
        bench.assize(&[&["load", &url, "-H", "host: shop.test", "--objective", "errors <= 0%"], &pace[..]].concat());
    let ended = ended.expect(0);
    assert_eq!(ended.json()[0]["bytes"], 65 << 20);
    assert!(!ended.out.contains("a-value"), "{}", ended.out);
    let headers = &site.seen()[0].headers;
    assert_eq!((&*headers["host"], &*headers["authorization"]), ("shop.test", "Basic bWU6YS12YWx1ZQ=="));
}
