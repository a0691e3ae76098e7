//! Checks that hold for more than one product.

use std::collections::BTreeSet;

use api::stores::Stores;
use base::Seed;

use crate::loopback::{Session, changes, wait};

/// Writes at random, goes back or forward to a random mark, and compares the output of `dump`.
/// `writes` has one a line, in which each `#` becomes a small number. Many violate a constraint.
pub fn check_restores(stores: &mut Stores, app: &mut Session, writes: &str, dump: &str) {
    let writes: Vec<_> = writes.trim().lines().map(str::trim).collect();
    let mut never_worked = BTreeSet::from_iter(&writes);
    let mut rng = Seed(1).rng();
    let mut states = vec![(wait(stores.mark()).unwrap(), app.run(dump))];
    for _ in 0..30 * testkit::seed_factor() {
        let mut log = String::new();
        for _ in 0..25 {
            let template = rng.pick(&writes);
            let write: String =
                template.chars().map(|c| if c == '#' { *rng.pick(&['1', '2', '3']) } else { c }).collect();
            app.send(&write);
            if !app.receive().contains("ERR") {
                never_worked.remove(template);
                log += &format!("{write}\n");
            }
        }
        states.push((wait(stores.mark()).unwrap(), app.run(dump)));
        let (mark, expected) = rng.pick(&states);
        wait(stores.restore(mark)).unwrap();
        assert_eq!(&app.run(dump), expected, "after\n{log}");
        assert!(changes(stores, mark).is_empty());
    }
    assert!(never_worked.is_empty(), "{never_worked:?}");
}

/// Needs an empty table `notes (id, n)` whose ids are generated.
pub fn check_sql_behaviour(stores: &mut Stores, app: &mut Session, last_id: &str) {
    let start = wait(stores.mark()).unwrap();
    let insert = format!("INSERT INTO notes (n) VALUES (0); SELECT {last_id};");
    assert_eq!(app.run(&insert), "1");
    wait(stores.restore(&start)).unwrap();
    assert_eq!(app.run(&insert), "2");
    wait(stores.restore(&start)).unwrap();
    wait(stores.reset_sequences(&start)).unwrap();
    assert_eq!(app.run(&insert.repeat(2)), "1\n2");

    // A number that we set is a write like any other.
    let with_notes = wait(stores.mark()).unwrap();
    let key = ["2".to_string()];
    wait(stores.set_number("notes", &key, "n", 9)).unwrap();
    assert_eq!(wait(stores.find_row("notes", &key)).unwrap().unwrap()["n"], 9);
    assert_eq!(app.run("SELECT sum(n) FROM notes;"), "9");
    assert_eq!(changes(stores, &with_notes), [r#"notes {"id":2,"n":0} -> {"id":2,"n":9}"#]);
    wait(stores.restore(&with_notes)).unwrap();
    assert_eq!(app.run("SELECT sum(n) FROM notes;"), "0");

    // An open transaction does not block a mark, and counts as later.
    wait(stores.mark()).unwrap();
    app.run("BEGIN; UPDATE notes SET n = 5 WHERE id = 2; UPDATE notes SET n = 0 WHERE id = 1;");
    let during = wait(stores.mark()).unwrap();
    let error = wait(stores.restore(&start)).unwrap_err();
    assert!(error.contains("timeout"), "{error}");
    app.run(&format!("{insert} DELETE FROM notes WHERE id = 3; UPDATE notes SET n = 6 WHERE id = 2; COMMIT;"));
    let expected = [r#"notes {"id":2,"n":0} -> {"id":2,"n":6}"#, r#"notes {"id":1,"n":0} -> {"id":1,"n":0}"#];
    assert_eq!(changes(stores, &during), expected);

    // A write that commits while the undo waits for its row is undone too.
    app.run("BEGIN; UPDATE notes SET n = 7 WHERE id = 2;");
    std::thread::scope(|scope| {
        scope.spawn(|| wait(stores.restore(&during)).unwrap());
        std::thread::sleep(std::time::Duration::from_millis(300));
        app.run("COMMIT;");
    });
    wait(stores.restore(&during)).unwrap();
    assert_eq!(app.run("SELECT n FROM notes;"), "0\n0");

    app.run("CREATE TABLE late (id int PRIMARY KEY); INSERT INTO late VALUES (1);");
    assert_eq!(changes(stores, &during), [r#"late null -> {"id":1}"#]);
    app.run("INSERT INTO late VALUES (2);");
    wait(stores.restore(&during)).unwrap();
    assert_eq!(app.run("SELECT count(*) FROM late;"), "0");

    app.run("ALTER TABLE late ADD n int;");
    let error = wait(stores.restore(&during)).unwrap_err();
    assert!(error.contains("late` was altered or dropped"), "{error}");
    let altered = wait(stores.mark()).unwrap();
    app.run("INSERT INTO late VALUES (1, 2);");
    assert_eq!(changes(stores, &altered), [r#"late null -> {"id":1,"n":2}"#]);
}
