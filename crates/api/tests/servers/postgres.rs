use std::net::TcpListener;
use std::os::unix::fs::MetadataExt as _;
use std::process::Command;

use serde_json::json;
use testkit::{KillOnDrop, PostgresServer, postgres_program};

use crate::loopback::{Session, assert_foreign_folder_is_refused, open, service, try_open, wait};
use crate::random_writes::{check_restores, check_sql_behaviour};

const SCHEMA: &str = r#"
    CREATE TABLE notes (id serial PRIMARY KEY, n int);
    CREATE TABLE parents (id int PRIMARY KEY, rank int UNIQUE DEFERRABLE INITIALLY DEFERRED);
    CREATE TABLE children (id int PRIMARY KEY, parent int REFERENCES parents ON DELETE CASCADE ON UPDATE CASCADE)
        PARTITION BY LIST (id);
    CREATE TABLE eldest PARTITION OF children FOR VALUES IN (1);
    CREATE TABLE others PARTITION OF children DEFAULT;
    CREATE SCHEMA "o'dd";
    CREATE TABLE "o'dd"."No ""key" (t int, "o ld" json);
    CREATE TABLE "o'dd".parents (t text);
    CREATE TYPE mood AS ENUM ('1', '2', '3');
    CREATE TABLE types (id bigint GENERATED ALWAYS AS IDENTITY (START 9007199254740993) PRIMARY KEY, gone int, n int,
        twice int GENERATED ALWAYS AS (n * 2) STORED, b bytea, bits varbit, e mood, a text[], j json, jb jsonb,
        f float8, d numeric, at timestamptz, span interval);
    ALTER TABLE types DROP gone;
    CREATE FUNCTION audit() RETURNS trigger LANGUAGE plpgsql AS
        $$ BEGIN INSERT INTO "o'dd".parents VALUES (TG_OP); RETURN NULL; END $$;
    CREATE TRIGGER audit AFTER INSERT OR DELETE ON children FOR EACH ROW EXECUTE FUNCTION audit();
    CREATE TRIGGER audit AFTER INSERT OR DELETE ON parents FOR EACH ROW EXECUTE FUNCTION audit();
    ALTER TABLE parents ENABLE ALWAYS TRIGGER audit;
    SET DateStyle = 'SQL, DMY'; SET TimeZone = 'Asia/Kolkata'; SET IntervalStyle = sql_standard;"#;

const WRITES: &str = r#"
    INSERT INTO parents VALUES (#, #);
    UPDATE parents SET rank = 4 - rank;
    UPDATE parents SET id = # WHERE id = #;
    DELETE FROM parents WHERE id = #;
    INSERT INTO children SELECT #, max(id) FROM parents;
    UPDATE children SET id = # WHERE id = #;
    INSERT INTO "o'dd"."No ""key" VALUES (#, '[ # ]'), (NULL, NULL);
    UPDATE "o'dd"."No ""key" SET t = # WHERE t = #;
    TRUNCATE "o'dd".parents, children;
    BEGIN; DELETE FROM parents; ROLLBACK;
    INSERT INTO types (n, b, bits, e, a, j) VALUES (#, '\x00ff0#', '01', '#', '[0:1]={"é''\\",NULL}', '{"b": "\u0000"}');
    UPDATE types SET jb = 'null', f = # / 7.0, d = #e30 + 0.10, at = '2020-0#-04', span = '-1 #:00' WHERE n = #;
    DELETE FROM types WHERE n = #;"#;

fn dump() -> String {
    let tables = ["parents", "eldest", "others", r#""o'dd"."No ""key""#, r#""o'dd".parents"#, "types"];
    let rows = tables.map(|table| format!("SELECT r::text FROM {table} r ORDER BY 1;")).concat();
    rows + "SELECT tgenabled, count(*) FROM pg_trigger GROUP BY 1 ORDER BY 1;"
}

/// A server, and a session of the unprivileged owner of the database `shop`.
fn start() -> (PostgresServer, Session) {
    let server = PostgresServer::start(&[("pg_hba.conf", "host shop app 127.0.0.1/32 scram-sha-256\n")]).unwrap();
    server.query("CREATE USER app PASSWORD 's3cret'").unwrap();
    server.query("CREATE DATABASE shop OWNER app ENCODING UTF8 TEMPLATE template0").unwrap();
    let mut psql = Command::new(postgres_program("psql"));
    psql.args(["-XAtq", &format!("postgres://app:s3cret@127.0.0.1:{}/shop", server.port)]);
    let mut app = Session::start(psql, r"\echo DONE");
    app.run(SCHEMA);
    (server, app)
}

#[test]
#[ignore = "needs pg_createcluster: cargo xtask test"]
fn a_superuser_undoes_all_writes() {
    testkit::require!(&["pg_createcluster"]);
    let (server, mut app) = start();
    let mut db = service(server.port, "postgres", &[]);
    assert_foreign_folder_is_refused(&db);
    assert_eq!(app.run("SELECT to_regnamespace('assize_journal') IS NULL;"), "t");

    db.own_folder = Some(std::env::temp_dir());
    let mut stores = open(&[db.clone(), db]);
    assert_eq!(stores.descriptions(), ["PostgreSQL `shop` in db"]);
    assert_eq!(stores.tables()["children"].key, ["id"]);
    assert_eq!(stores.tables()["children"].references["parent"], "public.parents");

    let mark = wait(stores.mark()).unwrap();
    server.query("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = 'assize'").unwrap();
    app.run("INSERT INTO types (b, j, d, at) VALUES ('hi', '[1]', 1.50, '2020-01-02 05:30');");
    let row = wait(stores.changes(&mark)).unwrap().remove(0).after.unwrap();
    let values = ["id", "b", "j", "d", "at"].map(|column| &row[column]);
    assert_eq!(json!(values), json!([9007199254740993_u64, "hi", [1], 1.5, "2020-01-02T00:00:00+00:00"]));

    check_restores(&mut stores, &mut app, WRITES, &dump());
    check_sql_behaviour(&mut stores, &mut app, "lastval()");
}

#[test]
#[ignore = "needs pg_createcluster: cargo xtask test"]
fn the_owner_of_the_tables_undoes_all_writes() {
    testkit::require!(&["pg_createcluster"]);
    let (server, mut app) = start();
    server.query("ALTER USER postgres NOLOGIN").unwrap();
    let mut db = service(server.port, "postgres", &[("DATABASE_URL", "postgres://app:s3cret@db/shop")]);
    check_restores(&mut open(std::slice::from_ref(&db)), &mut app, WRITES, &dump());

    db.own_folder = Some(std::env::temp_dir());
    let unproven = try_open(&[db]).unwrap();
    assert!(!unproven.has_rows());
    assert!(unproven.problems()[0].contains("does not say where it keeps its data"));
}

#[test]
#[ignore = "needs pgbouncer: cargo xtask test"]
fn a_pooler_gets_no_setting_that_it_could_hand_on() {
    testkit::require!(&["pg_createcluster", "pgbouncer"]);
    let server = PostgresServer::start(&[]).unwrap();
    server.query("ALTER DATABASE postgres SET default_transaction_isolation = serializable").unwrap();
    let address = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
    let configuration = tempfile::NamedTempFile::new().unwrap();
    let settings = format!(
        "[databases]\npostgres = host=127.0.0.1 port={} user=postgres\n[pgbouncer]\nlisten_addr = 127.0.0.1\n\
         listen_port = {}\nunix_socket_dir =\nauth_type = any\npool_mode = transaction\ndefault_pool_size = 1\n",
        server.port,
        address.port()
    );
    std::fs::write(&configuration, settings).unwrap();
    let mut pooler = Command::new("/usr/sbin/pgbouncer");
    // It refuses to run as root.
    let is_root = configuration.as_file().metadata().unwrap().uid() == 0;
    pooler.arg("-q").args(is_root.then_some("--user=nobody")).arg(configuration.path());
    let _pooler = KillOnDrop::listening(pooler, &address.to_string()).unwrap();

    assert!(open(&[service(address.port(), "postgres", &[])]).descriptions().is_empty());
    let mut psql = Command::new(postgres_program("psql"));
    psql.args(["-XAtq", &format!("postgres://postgres@{address}/postgres")]);
    assert_eq!(Session::start(psql, r"\echo DONE").run("SHOW default_transaction_isolation;"), "serializable");
}

#[test]
#[ignore = "needs pg_createcluster: cargo xtask test"]
fn a_table_that_refuses_triggers_is_named_and_the_others_are_kept() {
    testkit::require!(&["pg_createcluster"]);
    let server = PostgresServer::start(&[]).unwrap();
    let schema = "
        CREATE TABLE orders (id int PRIMARY KEY, reference text UNIQUE); CREATE TABLE metrics (value int);
        CREATE FUNCTION refuse() RETURNS event_trigger LANGUAGE plpgsql AS $$ BEGIN
            IF EXISTS (SELECT FROM pg_event_trigger_ddl_commands() WHERE object_identity = 'public.metrics') THEN
                RAISE 'not on this table';
            END IF;
        END $$;
        CREATE EVENT TRIGGER refusal ON ddl_command_end EXECUTE FUNCTION refuse()";
    server.query(schema).unwrap();
    let mut stores = try_open(&[service(server.port, "postgres", &[])]).unwrap();
    assert_eq!(stores.skipped_tables(), ["public.metrics"]);
    assert!(stores.problems()[0].contains("not on this table"), "{:?}", stores.problems());
    assert_eq!(Vec::from_iter(&stores.tables()["orders"].unique), ["reference"]);

    let mark = wait(stores.mark()).unwrap();
    server.query("INSERT INTO orders VALUES (1); INSERT INTO metrics VALUES (1)").unwrap();
    assert_eq!(wait(stores.changes(&mark)).unwrap().len(), 1);
    wait(stores.restore(&mark)).unwrap();
    server.query("INSERT INTO orders VALUES (1)").unwrap();
}
