//! An example template for each function, for error messages and the reference pages. The
//! placeholders in an example are those that a plan's template needs.

use history::Function;

/// By object and function: the setting of `[client]`.
pub(super) const EXAMPLES: &[(&str, Function, &str)] = &[
    ("register", Function::Read, r#"get = { request = "GET /kv/{key}", missing = [404] }"#),
    ("register", Function::Write, r#"put = { request = "PUT /kv/{key}", body = "{value}" }"#),
    (
        "register",
        Function::Cas,
        r#"cas = { request = "POST /kv/{key}/cas", body = '{"from": {expected}, "to": {value}}', fail = [409] }"#,
    ),
    ("txn", Function::Txn, r#"txn = { request = "POST /txn", body = "{value}", fail = [409] }"#),
    ("set", Function::Add, r#"add = { request = "POST /sets/{key}", body = "{value}" }"#),
    ("set", Function::Read, r#"read = { request = "GET /sets/{key}", missing = [404] }"#),
    ("counter", Function::Add, r#"add = { request = "POST /counters/{key}/increment" }"#),
    ("counter", Function::Read, r#"read = { request = "GET /counters/{key}", missing = [404] }"#),
    ("queue", Function::Enqueue, r#"enqueue = { request = "POST /queues/{key}", body = "{value}" }"#),
    ("queue", Function::Dequeue, r#"dequeue = { request = "DELETE /queues/{key}/first", missing = [404] }"#),
    ("queue", Function::Drain, r#"drain = { request = "DELETE /queues/{key}/all" }"#),
    (
        "lock",
        Function::Acquire,
        r#"acquire = { request = "POST /locks/{key}", body = '{"owner": {process}}', json = "/token", fail = [409] }"#,
    ),
    ("lock", Function::Release, r#"release = { request = "DELETE /locks/{key}?token={token}", fail = [409] }"#),
    ("log", Function::Send, r#"send = { request = "POST /logs/{key}", body = "{value}", json = "/offset" }"#),
    ("log", Function::Poll, r#"poll = { request = "GET /logs/{key}?from={offset}", items = ["/offset", "/value"] }"#),
    ("log", Function::Commit, r#"commit = { request = "PUT /logs/{key}/consumers/{process}", body = "{offset}" }"#),
    (
        "bank",
        Function::Transfer,
        r#"transfer = { request = "POST /transfers", body = '{"from": {from}, "to": {to}, "amount": {amount}}', fail = [409] }"#,
    ),
    ("bank", Function::Read, r#"read = { request = "GET /accounts" }"#),
    ("ids", Function::Generate, r#"generate = { request = "POST /ids" }"#),
];

/// A line for `[client]` with the template of this function.
pub(super) fn example(object: &str, function: Function) -> &'static str {
    let object = if object.ends_with("register") { "register" } else { object };
    EXAMPLES
        .iter()
        .find(|(example_object, example_function, _)| *example_object == object && *example_function == function)
        .map_or("", |(_, _, line)| line)
}

/// All examples, grouped by object, for the reference pages.
pub(crate) fn examples() -> String {
    let mut out = String::new();
    for (index, (object, _, line)) in EXAMPLES.iter().enumerate() {
        if index == 0 || EXAMPLES[index - 1].0 != *object {
            out += &format!("# {}\n", heading(object));
        }
        out += &format!("{line}\n");
    }
    out
}

/// The heading for an object, with the workloads that use it.
fn heading(object: &str) -> &str {
    match object {
        "register" => "registers: workload.kind = \"register\", \"cas-register\"",
        "txn" => "transactions: \"list-append\", \"rw-register\"",
        "set" => "sets: \"set\"",
        "counter" => "counters: \"counter\"",
        "queue" => "queues: \"total-queue\"",
        "lock" => "locks: \"fenced-mutex\"",
        "log" => "logs: \"kafka\"",
        "bank" => "accounts: \"bank\"",
        _ => "ids: \"unique-ids\"",
    }
}
