//! Tests the recording of calls to outside hosts, and their stand-in. The provider is a server of the test. It runs
//! beside every command, so that it would count a call that has left a search or a capacity.

use std::path::Path;
use std::process::Command;

use serde_json::json;

use crate::bench::{Bench, CommandOutput};
use crate::compose::TestImage;

const PYTHON: &str = "/usr/bin/python3";
const PLAN: &str = "
testbed = 'namespaces'
[system]
kind = 'command'
nodes = 1
start = '/usr/bin/python3 shop.py shop {ip} {port} {dir}'";
const ALLOWED: [&str; 2] = [r#"--set=system.allow_hosts=["api.pay.test"]"#, "--set=system.outside_ca=pay.crt"];
const QUICK: [&str; 5] =
    ["--jobs=1", "--times=8", "--minimize-for=1s", "--set=api.settle=1s", "--set=recovery.timeout=2s"];
const DOUBLE_CHARGE: [&str; 2] = ["`POST /charges`", "api.pay.test"];

struct Shop {
    bench: Bench,
    /// The plan or the Compose file.
    target: &'static str,
    /// Set if the provider listens on this machine, and not in a network of its own.
    gateway: Option<&'static str>,
}

impl Shop {
    fn new(target: &'static str, gateway: Option<&'static str>) -> Shop {
        let bench = Bench::outside_checkout();
        let issued = certificates::Authority::generate().issue(None, &["api.pay.test".into()]);
        bench.write("pay.crt", &issued.cert);
        bench.write("pay.key", &issued.key);
        bench.write("shop.py", include_str!("outside_services.py"));
        bench.write("plan.toml", PLAN);
        bench.write("hosts", "127.0.0.1 localhost api.pay.test\n");
        Shop { bench, target, gateway }
    }

    fn assize(&self, arguments: &[&[&str]]) -> CommandOutput {
        const ISOLATE: &str = r#"ip link set lo up && mount --bind hosts /etc/hosts && exec "$@""#;
        let assize = self.bench.command(&arguments.concat());
        let mut command = Command::new(if self.gateway.is_some() { "env" } else { "unshare" });
        command.args(["-nm", "sh", "-c", ISOLATE, "-"].iter().filter(|_| self.gateway.is_none()));
        command.args([PYTHON, "shop.py", "provider", self.gateway.unwrap_or("127.0.0.1")]);
        command.arg(assize.get_program()).args(assize.get_args()).current_dir(self.bench.path(""));
        command.envs(assize.get_envs().filter_map(|(name, value)| Some((name, value?))));
        CommandOutput::of(command.output().unwrap())
    }

    fn record(&self, set: &[&str], url: &str) -> CommandOutput {
        self.assize(&[&["run", self.target, "--record=visit.har"], set, &["--", PYTHON, "shop.py", "walk", url]])
    }

    fn search(&self, set: &[&str]) -> CommandOutput {
        self.assize(&[&["explore", self.target, "--har=visit.har"], &QUICK, set])
    }

    /// Each visit takes as long as the recorded charge. The shop loads its certificates for each charge, so only a low
    /// rate is far below its capacity on a busy machine.
    fn check_capacity(&self) {
        let rate = ["--each=500ms", "--from=2/s", "--to=2/s", "--set=objectives.p50=9s"];
        self.assize(&[&["capacity", self.target, "--har=visit.har"], &rate]).expect(0);
        let results = self.bench.results();
        assert!(results["latency_us"]["p50"].as_f64() >= Some(300_000.0), "{results}");
    }

    fn read(&self, file: &str) -> String {
        std::fs::read_to_string(self.bench.path(file)).unwrap_or_default()
    }

    fn real_charges(&self) -> usize {
        self.read("charges").lines().count()
    }
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn a_double_charge_is_found_and_an_idempotency_key_passes() {
    testkit::require!(virtual time);
    testkit::require!(&[PYTHON, "ip"], root = true);
    let shop = Shop::new("plan.toml", None);
    shop.record(&ALLOWED, "http://{addr}").expect(0).says(&["1 request (1 write) and 1 call to outside hosts"]);
    shop.search(&["--until-invalid"]).expect(1).says(&["1 of 1 recorded writes replay"]).says(&DOUBLE_CHARGE);

    let saved = shop.read("runs/explore/latest/failures/1.toml");
    assert!(!shop.read("visit.har").contains("4eC39HqLyjWD") && !saved.contains("4eC39HqLyjWD"), "{saved}");
    shop.bench.write("saved.toml", &saved);
    std::fs::rename(shop.bench.path("visit.har"), shop.bench.path("moved.har")).unwrap();
    shop.assize(&[&["run", "saved.toml"]]).expect(1);
    let digest = shop.bench.digest();
    shop.assize(&[&["run", "saved.toml"]]).expect(1);
    assert_eq!(shop.bench.digest(), digest);
    std::fs::rename(shop.bench.path("moved.har"), shop.bench.path("visit.har")).unwrap();

    shop.search(&["--set=system.env.MODE=key"]).expect(0).says(&["http-error 2", "lost-reply"]);
    let refunds = shop.search(&["--set=system.env.MODE=refund", r#"--set=explore.faults=["reset"]"#]);
    refunds.expect(2).says(&["the call `POST api.pay.test/refunds` was not answered"]);
    assert_eq!(shop.real_charges(), 1);
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn an_application_that_serves_only_https_is_replayed_and_loaded() {
    testkit::require!(virtual time);
    testkit::require!(&[PYTHON, "ip"], root = true);
    let shop = Shop::new("plan.toml", None);
    shop.bench.write("plan.toml", &format!("{PLAN}\nenv.HTTPS = 'only'"));
    shop.record(&ALLOWED, "https://{addr}").expect(0);
    shop.search(&["--until-invalid"]).expect(1).says(&DOUBLE_CHARGE);
    shop.check_capacity();
    assert_eq!(shop.real_charges(), 1);
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn what_cannot_be_recorded_is_named() {
    testkit::require!(virtual time);
    testkit::require!(&[PYTHON, "ip"], root = true);
    let shop = Shop::new("plan.toml", None);
    shop.bench.write("hosts", "127.0.0.1 localhost\n");
    shop.record(&[], "http://{addr}").expect(1).says(&["the outside host `api.pay.test`, which was blocked"]);
    shop.bench.write("hosts", "127.0.0.1 localhost api.pay.test\n");
    shop.record(&ALLOWED[..1], "http://{addr}").expect(1).says(&["cannot be opened", "`system.outside_ca`"]);
    assert_eq!(shop.real_charges(), 0);

    let pinned = "--set=system.env.MODE=pinned";
    shop.record(&[ALLOWED[0], ALLOWED[1], pinned], "http://{addr}").expect(0).says(&["refuses the run's certificate"]);
    assert!(shop.read("visit.har").contains("_unreadProtocol") && !shop.read("visit.har").contains("_outgoing"));
    assert_ne!(shop.search(&[pinned]).says(&["it needs an outside host"]).code, 0);
    assert_eq!(shop.real_charges(), 1);
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn a_compose_project_is_recorded_searched_and_loaded() {
    const TEST: &str = "a_compose_project_is_recorded_searched_and_loaded";
    testkit::require!(virtual time);
    testkit::require!(&[PYTHON, "nft"], root = true);
    let Some(image) = TestImage::with(TEST, &["sh"]) else { return };
    let shop = Shop::new("compose.yaml", Some("10.213.40.1"));
    let folders = ["/usr", "/lib", "/lib64"].into_iter().filter(|folder| Path::new(folder).exists());
    let mounts = folders.map(|folder| format!("{folder}:{folder}:ro")).chain(["./shop.py:/shop.py:ro".into()]);
    let app = json!({
        "image": image.name(),
        "command": format!("{PYTHON} -S /shop.py shop 0.0.0.0 80 /"),
        "volumes": Vec::from_iter(mounts),
        "ports": ["127.0.0.1::80"],
        "extra_hosts": ["api.pay.test:10.213.40.1"],
        "stop_signal": "SIGKILL",
    });
    let network = json!({ "ipam": { "config": [{ "subnet": "10.213.40.0/24" }] } });
    shop.bench
        .write("compose.yaml", &json!({ "services": { "app": app }, "networks": { "default": network } }).to_string());
    shop.record(&ALLOWED, "http://{addr}").expect(0).says(&["1 call to outside hosts"]);
    shop.search(&["--until-invalid"]).expect(1).says(&DOUBLE_CHARGE);
    shop.check_capacity();
    assert_eq!(shop.real_charges(), 1);
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn https_to_a_service_of_the_project_is_opened_unless_it_is_pinned() {
    const WITH_OWN_PROVIDER: &str = "
        system.kind = 'command'
        system.roles.app.start = 'env PROVIDER={pay.addr} /usr/bin/python3 shop.py shop {ip} {port} {dir}'
        system.roles.pay = { clients = false, start = '/usr/bin/python3 shop.py own {ip} {port}' }";
    testkit::require!(virtual time);
    testkit::require!(&[PYTHON, "ip"], root = true);
    let shop = Shop::new("plan.toml", None);
    shop.bench.write("plan.toml", WITH_OWN_PROVIDER);
    shop.record(&[], "http://{addr}").expect(0);
    shop.search(&["--until-invalid"]).expect(1).says(&DOUBLE_CHARGE[..1]);
    shop.search(&["--set=system.env.MODE=pinned"])
        .expect(2)
        .says(&["1 of 1 recorded writes replay", "assize cannot open"]);
}

#[test]
#[ignore = "it starts a JVM for each trial: cargo xtask accept outside-services"]
fn node_go_and_java_trust_the_stand_in_without_an_edit() {
    testkit::require!(virtual time);
    testkit::require!(&[PYTHON, "ip", "node", "go", "javac"], root = true);
    let programs = [
        ("shop.js", include_str!("outside_services/shop.js"), "true", "node shop.js"),
        ("shop.go", include_str!("outside_services/shop.go"), "go build -o shop shop.go", "./shop"),
        (
            "Shop.java",
            include_str!("outside_services/Shop.java"),
            "javac Shop.java",
            "java -XX:TieredStopAtLevel=1 Shop",
        ),
    ];
    for (file, source, build, start) in programs {
        let shop = Shop::new("plan.toml", None);
        shop.bench.write(file, source);
        assert!(Command::new("sh").args(["-c", build]).current_dir(shop.bench.path("")).status().unwrap().success());
        shop.bench.write("plan.toml", &PLAN.replace("/usr/bin/python3 shop.py shop", start));
        let walk =
            "curl -fsS --noproxy '*' -d '' http://{addr}/checkout && curl -fsS --noproxy '*' http://{addr}/orders";
        shop.assize(&[&["run", "plan.toml", "--record=visit.har"], &ALLOWED, &["--", "sh", "-c", walk]]).expect(0);
        shop.search(&["--until-invalid"]).expect(1).says(&DOUBLE_CHARGE);
        shop.search(&["--set=system.env.MODE=key"]).expect(0);
        assert_eq!(shop.real_charges(), 1, "{file}");
    }
}
