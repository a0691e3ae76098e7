//! SQLite, with a connection of this process as the application.

use api::stores::{ServiceDescription, Stores};
use base::Seed;
use rusqlite::Connection;

use crate::loopback::{changes, open, wait};

const SCHEMA: &str = r#"
    CREATE TABLE users (id INTEGER PRIMARY KEY AUTOINCREMENT, name TEXT UNIQUE, loud AS (upper(name)) STORED);
    CREATE TABLE notes (id INTEGER PRIMARY KEY, user_id INT REFERENCES Users ON DELETE CASCADE, body);
    CREATE TABLE "odd ""name" (value);
    CREATE TABLE tags (note INT, tag TEXT, uses INT, PRIMARY KEY (tag, note)) WITHOUT ROWID;
    CREATE VIRTUAL TABLE search USING fts5 (text);
    CREATE TRIGGER indexing AFTER INSERT ON users BEGIN INSERT INTO search VALUES ('user ' || new.name); END;"#;

/// Each `#` becomes a small number.
const WRITES: &str = r#"
    INSERT INTO users (id, name) VALUES (#, 'u#')
    REPLACE INTO users (id, name) VALUES (#, 'u#')
    DELETE FROM users WHERE id = #
    INSERT INTO notes (user_id, body) VALUES (#, #.1 / 3)
    UPDATE notes SET body = printf('%.9000c#', 'x') WHERE id = #
    UPDATE notes SET body = CAST(x'ff000#' AS TEXT) WHERE id = #
    INSERT INTO "odd ""name" VALUES (#), (NULL), (x'0#'), (''), (9e999)
    DELETE FROM "odd ""name"
    INSERT INTO tags VALUES (#, 't#', 1) ON CONFLICT DO UPDATE SET uses = uses + 1
    DELETE FROM search WHERE search MATCH 'u#'
    PRAGMA wal_checkpoint(TRUNCATE)
    VACUUM"#;

fn application(folder: &tempfile::TempDir, settings: &str) -> (Connection, Stores) {
    let path = folder.path().canonicalize().unwrap().join("shop.db");
    let app = Connection::open(&path).unwrap();
    app.execute_batch(&format!("PRAGMA synchronous = OFF; {settings}; {SCHEMA}")).unwrap();
    let mut service = ServiceDescription::default();
    service.database_files.push(path);
    (app, open(&[service.clone(), service]))
}

fn dump(app: &Connection) -> Vec<String> {
    let queries = [
        "SELECT id || loud FROM users",
        "SELECT id || user_id || typeof(body) || hex(body) FROM notes",
        r#"SELECT rowid || quote(value) FROM "odd ""name""#,
        "SELECT note || tag || uses FROM tags",
        "SELECT text FROM search('user')",
        // FTS5 checks what this connection has cached of its index. Only a query notices the writes of others.
        "PRAGMA integrity_check",
    ];
    let rows =
        |sql| Vec::from_iter(app.prepare(sql).unwrap().query_map([], |row| row.get(0)).unwrap().map(Result::unwrap));
    queries.into_iter().flat_map(rows).collect()
}

#[test]
fn random_writes_are_undone_and_leave_a_sound_file() {
    for settings in ["PRAGMA journal_mode = WAL", "PRAGMA auto_vacuum = FULL"] {
        let folder = tempfile::tempdir().unwrap();
        let (app, mut stores) = application(&folder, settings);
        let writes = Vec::from_iter(WRITES.trim().lines());
        let mut rng = Seed(1).rng();
        let mut states = vec![(wait(stores.mark()).unwrap(), dump(&app))];
        for _ in 0..40 * testkit::seed_factor() {
            for _ in 0..rng.within(1..=15) {
                let letters = rng.pick(&writes).chars();
                let write =
                    String::from_iter(letters.map(|it| if it == '#' { *rng.pick(&['1', '2', '3']) } else { it }));
                if let Err(error) = app.execute_batch(&write) {
                    assert!(error.to_string().contains("constraint"), "{write}: {error}");
                }
            }
            states.push((wait(stores.mark()).unwrap(), dump(&app)));
            let (mark, expected) = rng.pick(&states);
            wait(stores.restore(mark)).unwrap();
            assert_eq!(&dump(&app), expected);
            assert_eq!(expected.last().unwrap(), "ok");
            assert!(changes(&mut stores, mark).is_empty());
        }
    }
}

#[test]
fn only_committed_rows_count_and_no_lock_is_broken() {
    let folder = tempfile::tempdir().unwrap();
    let (app, mut stores) = application(&folder, "PRAGMA journal_mode = WAL");
    assert_eq!(Vec::from_iter(stores.tables().keys()), ["notes", "odd \"name", "tags", "users"]);
    assert_eq!(stores.tables()["notes"].references["user_id"], "users");
    assert_eq!(Vec::from_iter(&stores.tables()["users"].unique), ["name"]);
    let start = wait(stores.mark()).unwrap();
    let insert = || app.execute("INSERT INTO users (name) VALUES ('ann')", []).map(|_| app.last_insert_rowid());
    assert_eq!(insert(), Ok(1));

    app.execute_batch("BEGIN; UPDATE users SET name = 'bob'").unwrap();
    let during = wait(stores.mark()).unwrap();
    assert!(wait(stores.restore(&start)).unwrap_err().contains("locked"));
    app.execute_batch("COMMIT").unwrap();
    assert_eq!(changes(&mut stores, &during), [r#"users {"id":1,"name":"ann"} -> {"id":1,"name":"bob"}"#]);

    wait(stores.restore(&start)).unwrap();
    assert_eq!(insert(), Ok(2));
    wait(stores.restore(&start)).unwrap();
    wait(stores.reset_sequences(&start)).unwrap();
    assert_eq!(insert(), Ok(1));

    app.execute_batch("ALTER TABLE notes ADD title").unwrap();
    assert!(wait(stores.restore(&start)).unwrap_err().contains("`notes` was altered or dropped"));
}
