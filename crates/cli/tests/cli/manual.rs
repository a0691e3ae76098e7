//! The manual is true: the commands and plans of the README and of the first guide of each way in
//! work in an empty folder, and the settings in all guides exist.

use std::os::unix::fs::PermissionsExt;
use std::process::Command;

use testkit::http::{Server, Then};

use crate::bench::{Bench, CommandOutput, root};
use crate::schema::{VALIDATOR, objections, tracked};

mod tutorials;

const FIRST_PAGES: [&str; 4] =
    ["README.md", "docs/guides/applications.md", "docs/guides/start.md", "docs/guides/load.md"];

/// Parts of commands, and what makes them quick, and independent of a busy machine.
const SHORTER: &[(&str, &str)] = &[
    ("run shop.toml", "run shop.toml --seed 1 --set testbed=virtual --set load.rate=5/s"),
    ("run store/right.toml", "run store/right.toml --set testbed=virtual --set load.rate=20/s"),
    ("run mystore.toml", "run mystore.toml --set testbed=virtual --set load.rate=20/s"),
    ("run etcd", "run etcd --seed 1 --set testbed=virtual --set load.rate=30/s"),
    ("p95 < 200ms", "p95 < 5s"),
    ("--for 10s", "--for 1s --warmup 0s"),
    ("--report load.html", "--report load.html --for 1s --warmup 0s"),
    ("30s:50,2m:50,10s:0 --think 1s", "300ms:50,1s:50,100ms:0 --think 100ms"),
    ("30s:100/s,2m:100/s,10s:0/s", "300ms:100/s,1s:100/s,100ms:0/s"),
    ("50000 --think 30s --warmup 30s --for 5m", "50 --think 300ms --warmup 300ms --for 1s"),
];

/// The reader's own server, as the guide calls it.
const MY_SERVER: &str = "#!/bin/sh\nmkdir -p $6; echo 1 >$6/_health; exec python3 store/right.py $2 $4 $6\n";

/// The fenced blocks of a page, each as its language and its text.
fn fenced_blocks(page: &str) -> Vec<(String, String)> {
    let text = std::fs::read_to_string(root().join(page)).expect(page);
    let fenced = text.split("\n```").skip(1).step_by(2).filter_map(|block| block.split_once('\n'));
    fenced.map(|(language, text)| (language.to_string(), text.to_string())).collect()
}

/// The fenced blocks of one language on a page.
fn blocks(page: &str, language: &str) -> Vec<String> {
    fenced_blocks(page).into_iter().filter(|(it, _)| it == language).map(|(_, text)| text).collect()
}

/// A shell in the bench's folder, in which `assize` is the binary under test.
fn shell(bench: &Bench, script: &str) -> Command {
    let assize = bench.command::<&str>(&[]);
    let mut shell = Command::new("sh");
    shell.args(["-ec", &format!("assize() {{ \"$0\" \"$@\"; }}\n{script}")]).arg(assize.get_program());
    shell.current_dir(bench.path("")).envs(assize.get_envs().filter_map(|(name, value)| Some((name, value?))));
    shell
}

/// Runs a script, which must end with 0, or with 1 if a comment says so.
fn run_script(bench: &Bench, script: &str) -> CommandOutput {
    println!("{script}");
    let must_fail = script.contains("# invalid") || script.contains("# exit code 1");
    CommandOutput::of(shell(bench, script).output().expect("a shell")).expect(must_fail.into())
}

/// Runs the chosen commands of a page.
fn run_commands(bench: &Bench, page: &str, is_chosen: impl Fn(&str) -> bool) {
    let server = Server::start(|_| (b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n".into(), Then::Keep));
    let blocks = blocks(page, "sh");
    let lines = Vec::from_iter(blocks.iter().flat_map(|block| block.lines()).filter(|line| is_chosen(line)));
    assert!(!lines.is_empty(), "{page} has no commands");
    for line in lines {
        let script = SHORTER.iter().fold(line.to_string(), |line, (long, short)| line.replace(long, short));
        run_script(bench, &script.replace("127.0.0.1:8080", &server.address.to_string()));
    }
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn the_commands_of_the_first_pages_work() {
    testkit::require!(&["python3", "etcd"]);
    let bench = Bench::new();
    bench.write("my-server", MY_SERVER);
    std::fs::set_permissions(bench.path("my-server"), std::fs::Permissions::from_mode(0o755)).expect("our file");
    // The commands of cargo build and run these tests, and the tutorials run the searches.
    let run_elsewhere = ["cargo ", "visit.har", "shop"];
    run_commands(&bench, "README.md", |line| !run_elsewhere.iter().any(|part| line.contains(part)));
    run_commands(&bench, "docs/guides/start.md", |_| true);
    run_commands(&bench, "docs/guides/load.md", |_| true);
}

/// A bench with the example `checkout`, and the lock of its images. `None` if the test must be skipped.
fn with_checkout(test: &str) -> Option<(Bench, std::fs::File)> {
    let programs = ["gunicorn", "/usr/lib/python3/dist-packages/flask", "pg_createcluster", "redis-server", "curl"];
    if !testkit::available(test, &programs, false) || !testkit::docker_available(test) {
        return None;
    }
    let bench = Bench::new();
    let images = crate::applications::lock_checkout_images();
    run_script(&bench, "assize new example checkout; checkout/make-images.sh");
    Some((bench, images))
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn a_search_finds_the_error_that_the_checkout_swallows() {
    let Some((bench, _images)) = with_checkout("a_search_finds_the_error") else { return };
    let search = "assize explore checkout/plan.toml --until-invalid --minimize-for 1s";
    run_script(&bench, &format!("{search} --set system.env.MISTAKE=swallows-errors # invalid"));
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn the_commands_for_compose_work() {
    let Some((bench, _images)) = with_checkout("the_commands_for_compose_work") else { return };
    let page = "docs/guides/applications.md";
    // The example stands for the reader's project.
    for file in ["compose.yaml", "app.py"] {
        std::fs::copy(bench.path("checkout").join(file), bench.path(file)).expect(file);
    }
    run_commands(&bench, page, |line| line.contains("new system shop"));
    // What the draft marks: when the service is ready, and a page that it has.
    let draft = std::fs::read_to_string(bench.path("shop.toml")).expect("the draft");
    let draft = draft.replace("\"GET /\"", "\"GET /customers/ann/charges\"");
    bench.write("shop.toml", &draft.replace("# ready =", "ready ="));
    run_commands(&bench, page, |line| line.starts_with("assize run shop.toml "));
}

/// A page builds its plan step by step, so each block extends those above it.
#[test]
fn the_plans_of_the_first_pages_are_read() {
    let bench = Bench::new();
    bench.write("compose.yaml", &std::fs::read_to_string(root().join("examples/checkout/compose.yaml")).unwrap());
    for page in FIRST_PAGES {
        let base = match page {
            "docs/guides/start.md" => {
                "load.rate = '1/s'\nclient = { get.request = 'GET /{key}', put.request = 'PUT /{key}' }"
            }
            "docs/guides/load.md" => "system.endpoints = ['127.0.0.1:1']\nworkload.kind = 'scenario'",
            _ => "",
        };
        bench.write("0.toml", base);
        for (index, block) in blocks(page, "toml").iter().enumerate() {
            let file = format!("{}.toml", index + 1);
            bench.write(&file, &format!("extends = '{index}.toml'\n{block}"));
            println!("{page}:\n{block}");
            bench.assize(&["suite", &file, "--dry-run"]).expect(0);
        }
    }
}

#[test]
#[ignore = "needs jsonschema: cargo xtask test"]
fn the_settings_in_all_guides_fit_the_schemas() {
    testkit::require!(&[VALIDATOR, "git"]);
    let bench = Bench::new();
    let mut files = Vec::new();
    let is_plan = |block: &str| !block.contains("dependencies]") && !block.contains("[[resource]]");
    for page in tracked(&["README.md", "docs/guides/*.md", "docs/reference/*.md", ":!docs/reference/plan-*"]) {
        for (index, block) in blocks(&page, "toml").iter().enumerate().filter(|(_, it)| is_plan(it)) {
            let name = format!("{}-{index}", page.replace('/', "-"));
            bench.write(&name, block);
            files.push(bench.path(&name));
        }
    }
    assert!(files.len() > 30, "{files:?}");
    let objections = objections(&bench, &files);
    assert!(objections.is_empty(), "{objections}");
}
