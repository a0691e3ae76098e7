use std::net::TcpListener;
use std::process::{Command, Stdio};

use serde_json::json;
use tempfile::TempDir;
use testkit::KillOnDrop;

use crate::loopback::{Session, assert_foreign_folder_is_refused, changes, open, service, try_open, wait};
use crate::random_writes::{check_restores, check_sql_behaviour};

const SCHEMA: &str = r"
    CREATE TABLE notes (id int AUTO_INCREMENT PRIMARY KEY, n int);
    CREATE TABLE parents (id int PRIMARY KEY, name varchar(9) UNIQUE);
    CREATE TABLE children (parent int, id int, PRIMARY KEY (parent, id),
        FOREIGN KEY (parent) REFERENCES parents (id) ON DELETE CASCADE ON UPDATE CASCADE);
    CREATE TABLE `no ``key` (parent int, child int, `na'me` varchar(9),
        FOREIGN KEY (parent, child) REFERENCES children (parent, id) ON DELETE CASCADE ON UPDATE CASCADE,
        FOREIGN KEY (`na'me`) REFERENCES parents (name) ON DELETE SET NULL ON UPDATE CASCADE);
    CREATE TABLE tree (id int PRIMARY KEY, up int, owner int, FOREIGN KEY (up) REFERENCES tree (id) ON DELETE CASCADE,
        FOREIGN KEY (owner) REFERENCES parents (id) ON DELETE SET NULL ON UPDATE SET NULL);
    CREATE TABLE audit (event text) ENGINE = MyISAM;
    CREATE TABLE types (id bigint unsigned AUTO_INCREMENT PRIMARY KEY, n int zerofill, twice int AS (n * 2) STORED,
        thrice int AS (n * 3) VIRTUAL, b blob, bits bit(64), e enum('3', '2', '1'), s set('a', 'b'), j json, f float,
        g double, d decimal(40, 2), l char(5) CHARSET latin1, p point, y year, t time(3), born datetime,
        at timestamp(6) NULL DEFAULT 0 ON UPDATE now(6)) AUTO_INCREMENT = 9007199254740993;
    CREATE TRIGGER second AFTER INSERT ON parents FOR EACH ROW INSERT INTO audit VALUES (@event), ('');
    CREATE TRIGGER first AFTER INSERT ON parents FOR EACH ROW PRECEDES second SET @event = 'it''s \\ new';";

const WRITES: &str = "
    INSERT INTO parents VALUES (#, 'n#');
    REPLACE INTO parents VALUES (#, 'n#');
    UPDATE parents SET id = #, name = 'n#' WHERE id = #;
    DELETE FROM parents WHERE id = #;
    INSERT IGNORE INTO children SELECT id, # FROM parents;
    INSERT INTO `no ``key` SELECT parent, children.id, upper(name) FROM children, parents;
    UPDATE `no ``key` SET child = # LIMIT 1;
    INSERT IGNORE INTO tree VALUES (#, NULL, #), (1#, #, NULL), (1#, #, #), (2#, 1#, NULL), (2#, 1#, #), (3#, 2#, NULL);
    UPDATE tree SET owner = # WHERE id % 10 = #;
    DELETE FROM tree WHERE id = #;
    BEGIN; REPLACE INTO parents VALUES (#, NULL); ROLLBACK;
    INSERT INTO types (n, b, bits, e, s, j, l) VALUES (#, X'00ff0#', ~#, '#', 'a,b', '[ \"😀\" ]', 'é');
    UPDATE types SET f = # / 7e0, g = #e-9 / 7, d = #234567890123456789012345.10, p = point(#, 1) WHERE n = #;
    UPDATE types SET y = 200#, t = '-#:00:00.5', born = '0000-00-00', b = '' WHERE n = #;
    UPDATE types SET at = now(6) WHERE n = #;
    DELETE FROM types WHERE n = #;";

const DUMP: &str = "
    SELECT * FROM parents ORDER BY 1; SELECT * FROM children ORDER BY 1, 2;
    SELECT * FROM `no ``key` ORDER BY 1, 2, hex(`na'me`);
    SELECT * FROM tree ORDER BY 1; SELECT * FROM audit ORDER BY 1; SELECT *, f + 0e0 FROM types ORDER BY 1;";

struct MariadbServer {
    port: u16,
    _process: KillOnDrop,
    folder: TempDir,
}

impl MariadbServer {
    fn start() -> MariadbServer {
        let folder = tempfile::tempdir().unwrap();
        let command = |program: &str| {
            let mut command = Command::new(program);
            command.env("PATH", format!("{}:/usr/sbin", std::env::var("PATH").unwrap())).env("TMPDIR", folder.path());
            command.arg("--no-defaults").arg(format!("--datadir={}/data", folder.path().display()));
            command.args(["--innodb-log-file-size=8M", "--debug-no-sync", "--innodb-flush-log-at-trx-commit=0"]);
            command.stdout(Stdio::null()).stderr(Stdio::null());
            command
        };
        let options = ["--auth-root-authentication-method=normal", "--skip-test-db", "--skip-name-resolve"];
        assert!(command("mariadb-install-db").args(options).status().unwrap().success());
        let port = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
        let mut server = command("mariadbd");
        server.args(["--user=root", "--socket=socket", "--bind-address=127.0.0.1", &format!("--port={port}")]);
        let process = KillOnDrop::listening(server, &format!("127.0.0.1:{port}")).unwrap();
        MariadbServer { port, _process: process, folder }
    }

    fn session(&self, login: &[&str]) -> Session {
        let mut client = Command::new("mariadb");
        client.args(["--no-defaults", "--force", "--unbuffered", "-N", "--default-character-set=utf8mb4"]);
        client.args(["-h127.0.0.1", &format!("-P{}", self.port)]).args(login);
        Session::start(client, "SELECT 'DONE';")
    }

    fn new_shop(&self) -> Session {
        let mut app = self.session(&["-uapp", "-ps3cret"]);
        app.run(
            "DROP DATABASE IF EXISTS shop; CREATE DATABASE shop; USE shop; SET time_zone = '+05:30', sql_mode = '';",
        );
        app.run(SCHEMA);
        app
    }
}

#[test]
#[ignore = "needs mariadbd: cargo xtask test"]
fn root_and_the_owner_undo_all_writes() {
    testkit::require!(&["mariadbd"]);
    let server = MariadbServer::start();
    let mut root = server.session(&["-uroot"]);
    root.run("CREATE USER app IDENTIFIED BY 's3cret'; GRANT ALL ON shop.* TO app;");
    root.run("ALTER USER root@localhost IDENTIFIED BY 'r00t', root@'127.0.0.1' IDENTIFIED BY 'r00t';");
    let refused = try_open(&[service(server.port, "mariadbd", &[("DB_PASSWORD", "mistyped")])]).unwrap();
    assert!(refused.problems()[0].contains("no login works") && !refused.problems()[0].contains("mistyped"));
    check_root(&server);
    check_owner(&server);
}

fn check_root(server: &MariadbServer) {
    let mut app = server.new_shop();
    let tables = app.run("SHOW TABLES;");
    let mut db = service(server.port, "mariadbd", &[("MARIADB_ROOT_PASSWORD", "r00t")]);
    assert_foreign_folder_is_refused(&db);
    assert!(!app.run("SHOW TRIGGERS;").contains("assize"));

    db.own_folder = Some(server.folder.path().into());
    let mut stores = open(&[db.clone(), db]);
    assert_eq!(stores.descriptions(), ["MariaDB `shop` in db"]);
    assert_eq!(stores.tables()["children"].key, ["parent", "id"]);
    assert_eq!(stores.tables()["children"].references["parent"], "parents");
    assert_eq!(app.run("SHOW TABLES;"), tables);

    let mark = wait(stores.mark()).unwrap();
    app.run("INSERT INTO types (b, j, d, at) VALUES ('hi', '[1]', 1.50, '2020-01-02 05:30');");
    let row = wait(stores.changes(&mark)).unwrap().remove(0).after.unwrap();
    let values = ["id", "b", "j", "d", "at"].map(|column| &row[column]);
    assert_eq!(json!(values), json!([9007199254740993_u64, "hi", [1], 1.5, "2020-01-02T00:00:00"]));

    assert_eq!(app.run("INSERT INTO parents VALUES (1, 'n1'); SELECT ROW_COUNT();"), "1");
    assert_eq!(app.run(r"SELECT count(*) FROM audit WHERE event = 'it''s \\ new';"), "1");
    check_restores(&mut stores, &mut app, WRITES, DUMP);
    check_sql_behaviour(&mut stores, &mut app, "LAST_INSERT_ID()");
}

fn check_owner(server: &MariadbServer) {
    let mut app = server.new_shop();
    app.run("INSERT INTO parents VALUES (1, NULL); INSERT INTO tree VALUES (1, NULL, 1);");
    let env = [("MARIADB_RANDOM_ROOT_PASSWORD", "1"), ("MARIADB_USER", "app"), ("MARIADB_PASSWORD", "s3cret")];
    let mut stores = open(&[service(server.port, "mariadbd", &env)]);
    let mark = wait(stores.mark()).unwrap();
    let ours = app.run("SELECT max(id) FROM information_schema.processlist;");
    app.run(&format!("KILL {ours}; DELETE FROM parents;"));
    let expected = [
        r#"parents {"id":1,"name":null} -> null"#,
        r#"tree {"id":1,"owner":1,"up":null} -> {"id":1,"owner":null,"up":null}"#,
    ];
    assert_eq!(changes(&mut stores, &mark), expected);
    check_restores(&mut stores, &mut app, &format!("{WRITES}\nTRUNCATE audit;\nTRUNCATE `no ``key`;"), DUMP);
}
