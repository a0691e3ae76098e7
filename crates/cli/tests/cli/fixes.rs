//! Tests the fixes that a search of a recording suggests, with each SQL product.

use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt as _;

use crate::bench::{Bench, CommandOutput};

const SQLITE_PLAN: &str = "
testbed = 'loopback'
system = { kind = 'command', nodes = 1, start = '/usr/bin/python3 shop.py serve {ip} {port} sqlite3 {dir}' }";
const CINEMA_PLAN: &str = "
testbed = 'loopback'
system = { kind = 'command', nodes = 1, start = '/usr/bin/python3 cinema.py serve {ip} {port} {dir}' }";
const POSTGRES_PLAN: &str = r#"
testbed = 'loopback'
[system]
kind = 'command'
user = 'postgres'
path = ['/usr/lib/postgresql/*/bin']
start_limit = '60s'
[system.roles.app]
start = """until pg_isready -q -h {db.ip} -p {db.port}; do sleep 1; done
    exec /usr/bin/python3 shop.py serve {ip} {port} psycopg2 {db.addr}"""
[system.roles.db]
clients = false
setup = """initdb -D {dir}/pg -U postgres -A trust --no-locale --no-sync --wal-segsize=1
    echo host all all all trust >> {dir}/pg/pg_hba.conf"""
start = 'postgres -D {dir}/pg -h {ip} -p {port} -k "" -B 128 -c dynamic_shared_memory_type=mmap'
"#;
const MARIADB_PLAN: &str = r#"
testbed = 'loopback'
[system]
kind = 'command'
start_limit = '60s'
[system.roles.app]
start = """until mariadb-admin --no-defaults -h {db.ip} -P {db.port} ping; do sleep 1; done
    exec /usr/bin/python3 shop.py serve {ip} {port} pymysql {db.addr}"""
[system.roles.db]
clients = false
setup = """mariadb-install-db --no-defaults --datadir={dir}/db --skip-test-db --innodb-log-file-size=4M
    echo "CREATE USER IF NOT EXISTS root;" > {dir}/init.sql
    echo "GRANT ALL ON *.* TO root;" >> {dir}/init.sql"""
start = """/usr/sbin/mariadbd --no-defaults --user=$(id -un) --datadir={dir}/db --bind-address={ip} --port={port} --socket={dir}/socket \
    --skip-name-resolve --innodb-log-file-size=4M --innodb-buffer-pool-size=16M --init-file={dir}/init.sql"""
"#;
const PAIRS: &str = r#"--set=api.pairs=[["POST /projects", "POST /projects"], ["POST /buy", "POST /buy"],
    ["POST /pay", "POST /pay"], ["POST /projects", "POST /buy"]]"#;
const LOCK: &str = "add FOR UPDATE to SELECT stock FROM products WHERE id = ?";
const LEVEL: &str = "SET TRANSACTION ISOLATION LEVEL SERIALIZABLE";

fn search(plan: &str) -> CommandOutput {
    let bench = Bench::outside_checkout();
    std::fs::set_permissions(bench.path(""), Permissions::from_mode(0o755)).unwrap();
    bench.write("shop.py", include_str!("fixes.py"));
    bench.write("sqlite.toml", SQLITE_PLAN);
    bench.write("plan.toml", plan);
    bench
        .assize(&["run", "sqlite.toml", "--record", "visit.har", "--", "python3", "shop.py", "walk", "{addr}"])
        .expect(0);
    let quick = ["--times=5", "--jobs=1", "--set=api.settle=1s", "--set=recovery.timeout=2s"];
    let output = bench.assize(&[&["explore", "plan.toml", "--har", "visit.har", PAIRS], &quick[..]].concat()).expect(1);
    assert_eq!(output.out.matches("CREATE UNIQUE INDEX").count(), 1, "{}", output.out);
    output.says(&[
        "Two rows of `projects` have the `name` garden after `POST /projects` twice at once",
        "`stock` of `products` (id 1) is 49 instead of 48",
        "CREATE UNIQUE INDEX projects_name_unique ON",
        "The losing request gets 500",
    ])
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn postgres_gets_an_index_a_lock_and_a_level_and_skips_an_independent_pair() {
    testkit::require!(virtual time);
    testkit::require!(&["pg_createcluster", "/usr/lib/python3/dist-packages/psycopg2"]);
    search(POSTGRES_PLAN).says(&[LOCK, LEVEL, "1 independent"]);
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn mariadb_gets_the_same() {
    testkit::require!(virtual time);
    testkit::require!(&["mariadbd", "/usr/lib/python3/dist-packages/pymysql"]);
    search(MARIADB_PLAN).says(&[LOCK, LEVEL]);
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn sqlite_gets_no_index_that_would_refuse_a_payment_in_two_parts() {
    testkit::require!(virtual time);
    search(SQLITE_PLAN).says(&["One fix was tried, and it did not pass", "it also refuses a second request"]);
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn an_index_has_the_user_only_if_the_rule_is_for_each_user() {
    testkit::require!(virtual time);
    let bench = Bench::new();
    bench.write("cinema.py", include_str!("fixes_cinema.py"));
    bench.write("plan.toml", CINEMA_PLAN);
    let visit = ["run", "plan.toml", "--record", "visit.har", "--", "python3", "cinema.py", "visit", "{addr}"];
    bench.assize(&visit).expect(0);
    let pairs = r#"--set=api.pairs=[["POST /bookings", "POST /bookings"], ["POST /ratings", "POST /ratings"]]"#;
    let quick = ["--times=4", "--jobs=1", "--set=api.settle=1s", "--set=recovery.timeout=2s"];
    bench.assize(&[&["explore", "plan.toml", "--har", "visit.har", pairs], &quick[..]].concat()).expect(1).says(&[
        "allow one row of `bookings` for each `seat`: CREATE",
        "allow one row of `ratings` for each `film` and `user_id`: CREATE",
        "The losing request gets no response",
    ]);
}
