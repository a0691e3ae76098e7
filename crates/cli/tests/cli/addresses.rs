//! Tests where the load goes: with several pages, and with names that have several addresses.

use std::net::TcpListener;
use std::process::Command;
use std::time::Duration;

use testkit::http::{Server, Then};

use crate::bench::{Bench, CommandOutput};

/// Servers listen on 127.0.0.1 alone.
const HOSTS: &str = "::1 localhost\n127.0.0.1 localhost\n127.0.0.2 shop.test\n127.0.0.1 shop.test\n";

/// Is slow for paths that contain `slow`, and drops the connection for `/drop`.
fn server() -> Server {
    Server::start(|request| {
        if request.path.contains("slow") {
            std::thread::sleep(Duration::from_millis(40));
        }
        if request.path == "/drop" {
            return (Vec::new(), Then::Close);
        }
        ("HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n".into(), Then::Keep)
    })
}

/// How many of 60 requests each URL gets.
fn shares(urls: &[String], options: &[&str]) -> Vec<u64> {
    let urls = Vec::from_iter(urls.iter().map(String::as_str));
    let output = Bench::new().assize(
        &[&["load", "-n", "60", "-c", "6", "--json", "--objective", "errors <= 50%"], &urls[..], options].concat(),
    );
    let results = output.expect(0).json().remove(0);
    let rows = results["servers"].as_array().unwrap().iter().map(|row| &row["operations"]);
    rows.map(|counts| ["ok", "fail", "info"].iter().map(|key| counts[key].as_u64().unwrap()).sum()).collect()
}

#[test]
fn each_page_gets_its_share_however_slow_or_broken() {
    let servers = [server(), server()];
    let url = |server: usize, path: &str| format!("http://{}{path}", servers[server].address);
    assert_eq!(shares(&[url(0, "/"), url(0, "/slow")], &[]), [30, 30]);
    assert_eq!(shares(&[url(0, "/?q=slow"), url(0, "/?q=quick")], &["--balance", "fastest"]), [30, 30]);
    assert_eq!(shares(&[url(0, "/"), url(1, "/drop")], &[]), [30, 30]);
    assert_eq!(shares(&[url(0, "/"), url(1, "/slow")], &["--threads", "2"]), [30, 30]);
    assert_eq!(shares(&[url(0, "/"), url(1, "/slow")], &["--agents", "local"]), [30, 30]);
    let with_replicas = shares(&[url(0, "/"), url(1, "/slow"), url(1, "/")], &["--balance", "round-robin"]);
    assert_eq!(with_replicas, [20, 20, 20]);
}

/// Runs assize with [`HOSTS`] as its `/etc/hosts`.
fn with_own_names(bench: &Bench, arguments: &[&str]) -> CommandOutput {
    bench.write("hosts", HOSTS);
    let assize = bench.command(arguments);
    let mut command = Command::new("unshare");
    command.args(["--map-root-user", "--mount", "sh", "-c", "mount --bind hosts /etc/hosts && exec \"$@\"", "-"]);
    command.arg(assize.get_program()).args(arguments).current_dir(bench.path("."));
    command.envs(assize.get_envs().filter_map(|(name, value)| Some((name, value?))));
    CommandOutput::of(command.output().expect("unshare runs"))
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn the_output_names_the_one_address_that_is_used() {
    testkit::require!(virtual time);
    let bench = Bench::new();
    let server = server();
    let port = server.address.port();
    let named = format!("`shop.test:{port}` has 2 addresses, and only {} gets requests", server.address);
    let commands = |name: &str| {
        let plan = format!(
            "system.endpoints = ['{name}:{port}']\nload.rate = '20/s'\n\
             phases = {{ warmup = '0s', load = '500ms', settle = '0s' }}\n\
             workload = {{ kind = 'scenario', scenario = [{{ step = [{{ request = 'GET /' }}] }}] }}"
        );
        bench.write("plan.toml", &plan);
        let url = format!("http://{name}:{port}/");
        let commands: [&[&str]; 4] = [
            &["load", &url, "-n", "5"],
            &["load", &url, "-n", "5", "--json"],
            &["try", "plan.toml"],
            &["run", "plan.toml"],
        ];
        commands.map(|arguments| with_own_names(&bench, arguments).expect(0))
    };
    for output in commands("shop.test") {
        output.says(&[&named]);
    }
    assert!(bench.results()["notes"].to_string().contains(&named));
    for output in commands("localhost") {
        assert!(!output.out.contains("addresses"), "{}", output.out);
    }
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn the_proxy_takes_each_address_of_a_name_as_a_server() {
    testkit::require!(virtual time);
    let bench = Bench::new();
    let first = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = first.local_addr().unwrap().port();
    let _second = TcpListener::bind(("127.0.0.2", port)).unwrap();
    let proxy =
        |name: &str| with_own_names(&bench, &["proxy", "127.0.0.1:0", &format!("{name}:{port}"), "--for", "0s"]);
    proxy("shop.test").expect(0).says(&["by 2 servers", "127.0.0.2"]);
    proxy("localhost").expect(0).says(&["by 1 servers", &format!("127.0.0.1:{port}")]);
}
