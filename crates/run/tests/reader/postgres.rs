//! Tests the PostgreSQL driver against scripted servers.

use history::Request;

use super::conversation::{Conversation, read_plan, transaction};

/// Encodes messages. `C`: a command's tag; `D`: a row of one column; `Z`: the transaction's status;
/// `E` and `N`: severity, code and routine.
fn messages(script: &str) -> Vec<u8> {
    let encode = |line: &str| {
        let (tag, rest) = line.split_once(' ').expect("a tag and a text");
        let body = match tag {
            "C" => format!("{rest}\0").into_bytes(),
            "D" => [&[0, 1][..], &(rest.len() as u32).to_be_bytes(), rest.as_bytes()].concat(),
            "E" | "N" => {
                let fields = "VCR".chars().zip(rest.split(' ')).map(|(field, text)| format!("{field}{text}\0"));
                (fields.collect::<String>() + "Mthe text\0\0").into_bytes()
            }
            _ => rest.into(),
        };
        [tag.as_bytes(), &(body.len() as u32 + 4).to_be_bytes(), &body].concat()
    };
    script.split("; ").flat_map(encode).collect()
}

fn log_in<'c>(client: &'c mut Conversation, read_only: &str) -> &'c mut Conversation {
    client.reply(messages("Z I")).reply(messages(&format!("D {read_only}; C SHOW; Z I")))
}

/// A transaction whose first step has been sent.
fn begun() -> Conversation {
    let mut client = Conversation::new("postgres", "workload.kind = 'list-append'");
    log_in(client.invoke(transaction()), "off");
    client
}

#[test]
fn after_the_commit_was_sent_only_a_rollback_is_a_failure() {
    let committing = || {
        let mut client = begun();
        client.reply(messages("C BEGIN; C INSERT 0 1; Z T")).reply(messages("D {3,4}; C SELECT 1; Z T"));
        client
    };
    for (reply, expected) in [
        ("C COMMIT; Z I", r#"ok [["append",1,5],["r",2,[3,4]]]"#),
        ("N WARNING 01000 other; C COMMIT; Z I", r#"ok [["append",1,5],["r",2,[3,4]]]"#),
        ("C ROLLBACK; Z I", "fail other"),
        ("E ERROR 40001; Z I", "fail conflict"),
        ("E ERROR 40P01; Z I", "fail conflict"),
        ("E ERROR 23514; Z I", "fail other"),
        ("E ERROR 40003; Z I", "info unavailable"),
        ("E ERROR 08006; Z I", "info unavailable"),
        ("E ERROR 57014; Z I", "info unavailable"),
        ("E ERROR XX000; Z I", "info other"),
        ("E FATAL 57P01", "info unavailable"),
        ("E PANIC 53100", "info overloaded"),
        ("N WARNING 01000 SyncRepWaitForLSN; C COMMIT; Z I", "info unavailable"),
    ] {
        assert_eq!(committing().reply(messages(reply)).outcome(), expected, "{reply}");
    }
    assert_eq!(committing().hang_up().outcome(), "info disconnected");
}

#[test]
fn before_the_commit_every_error_is_a_failure() {
    assert_eq!(begun().hang_up().outcome(), "fail disconnected");
    assert_eq!(begun().reply(messages("E FATAL 57P01")).outcome(), "fail unavailable");
    let mut client = begun();
    client.reply(messages("C BEGIN; E ERROR 40001; Z E"));
    assert!(client.request.ends_with(b"rollback\0"));
    assert_eq!(client.reply(messages("C ROLLBACK; Z I")).outcome(), "fail conflict");
    assert_eq!(client.error_text(), "the text (SQLSTATE 40001)");
}

#[test]
fn a_single_statement_commits_by_itself() {
    let cas = || {
        let mut client = Conversation::new("postgres", "workload.kind = 'cas-register'");
        log_in(client.invoke(Request::cas(0, 1, 2)), "off");
        client
    };
    assert_eq!(cas().hang_up().outcome(), "info disconnected");
    assert_eq!(cas().reply(messages("C UPDATE 1; Z I")).outcome(), "ok null");
    assert_eq!(cas().reply(messages("C UPDATE 0; Z I")).outcome(), "fail precondition-failed");
    assert_eq!(cas().reply(messages("D f; C SELECT 1; Z I")).outcome(), "fail precondition-failed");
    assert_eq!(cas().reply(messages("C UPDATE 1; E ERROR 40001; Z I")).outcome(), "fail conflict");
    assert_eq!(cas().reply(messages("E ERROR 25006; Z I")).outcome(), "goes on at n2");
}

#[test]
fn standbys_are_passed_over_and_asked_again() {
    let mut client = Conversation::new("postgres", "");
    assert_eq!(log_in(client.invoke(Request::read(0)), "on").outcome(), "goes on at n2");
    assert_eq!(client.reply(messages("E FATAL 57P03")).outcome(), "goes on at n3");
    assert_eq!(log_in(&mut client, "on").outcome(), "goes on at n1");
    assert_eq!(client.reply(messages("D off; C SHOW; Z I")).reply(messages("D 7; C SELECT 1; Z I")).outcome(), "ok 7");
}

#[test]
fn a_running_cluster_gets_no_sql_that_could_change_other_tables() {
    let errors = |sql: &str| read_plan("postgres", &format!("client.sql.setup = ['''{sql} ''']")).err();
    for sql in [
        "create unlogged table if not exists {table} (key int primary key, value varchar(20) not null);",
        "create index on {table.other} (key)",
        "insert into {table} as t (key) values (1) on conflict (key) do update set value = concat(t.value, 'into x')",
        "with gone as (delete from {table} returning 1) select count(*) from gone",
        "select value from {table} for update",
    ] {
        assert_eq!(errors(sql), None, "{sql}");
    }
    for sql in [
        "drop table users",
        "truncate {table}, users",
        "create table users (key int)",
        "create table {table} () inherits (users)",
        "create table {table} partition of users default",
        "create index on users (key)",
        "UPDATE users SET name = 1",
        "update {table}.users set name = 1",
        "insert into \"users\" values (1)",
        "with gone as (delete from users returning 1) select * from {table}",
        "select * into copy from {table}",
        "select 1; delete from {table}",
        "select purge_users()",
        "select other.count(1)",
        "select \"purge\"()",
        "select $$'$$, purge(), $$'$$",
    ] {
        let errors = errors(sql).unwrap_or_default();
        assert!(errors.contains("might change other data"), "{sql}: {errors}");
    }
}
