//! Tests the requests that scenarios generate, and the diagnostics for wrong scenarios.

use std::collections::BTreeMap;

use base::Seed;
use expect_test::{Expect, expect};
use history::{Answer, Completion, Datum, ErrorKind, Invocation};
use plan::Document;
use workload::{Generator, Workload};

const CUSTOMERS: &str = "email,password\nann@x.org,a&b\nben@x.org,b\n";

fn read(text: &str) -> Result<Box<dyn Generator>, String> {
    let text = format!("[workload]\nkind = 'scenario'\n{text}");
    let mut document = Document::parse("my.toml", &text).map_err(|wrong| wrong.to_string())?;
    document.attach("workload.data.customers.file", Ok(CUSTOMERS.to_string()));
    let workload = Workload::from_plan(&document.root().section("workload"), Seed(1));
    document.finish().map_err(|wrong| wrong.to_string())?;
    let (_, generator) = workload.expect("nothing is wrong");
    Ok(generator)
}

const SHOP: &str = r#"
draw = { amount = "5..5", colour = ["red"] }
[workload.data.customers]
file = "customers.csv"
[[workload.scenario]]
name = "buy"
[[workload.scenario.step]]
name = "log in"
request = "POST /login"
form = { user = "{customers.email}", password = "{customers.password}" }
take = { token = "/token" }
think = "10ms"
[[workload.scenario.step]]
name = "pay"
request = "POST /pay/{colour}?to={customers.email}"
headers = ["X-Token: {token}"]
body = '{"amount": {amount}, "token": "{token}", "number": {unique}}'
check = { status = [200, 201], json = { "/state" = "paid" } }
refused = 409
means = { function = "withdraw", account = "{customers.email}", amount = "{amount}" }
"#;

/// Method, path, headers and body.
fn sent(invoked: &Invocation) -> String {
    let words = invoked.body.get("send").map_or(&[][..], Datum::items).iter().filter_map(Datum::text);
    words.map(str::trim_end).collect::<Vec<_>>().join(" | ").replace("\r\n", " ; ")
}

fn answer(json: &str) -> Answer {
    Answer { completion: Completion::ok(history::NIL), body: Datum::parse(json).expect("JSON") }
}

#[test]
fn a_user_goes_through_the_steps_with_its_values() {
    let mut users = read(SHOP).unwrap_or_else(|wrong| panic!("{wrong}"));
    let log_in = users.invocation(7, 0);
    let kind = "Content-Type: application/x-www-form-urlencoded";
    assert_eq!(sent(&log_in), format!("POST | /login | {kind} | password=a%26b&user=ann%40x.org"));
    users.heard(0, &log_in, &answer(r#"{"took": {"token": "t \"1\""}}"#));
    let rest = users.rest(0);
    assert_eq!((rest.then, rest.pause.as_millis()), (Some(7), 10));
    let pay = users.invocation(7, 0);
    let unique: u32 = sent(&pay).rsplit([' ', '}']).nth(1).and_then(|number| number.parse().ok()).expect("a number");
    assert_eq!(
        sent(&pay).replace(&unique.to_string(), "N"),
        "POST | /pay/red?to=ann%40x.org | X-Token: t \"1\" ; Content-Type: application/json | \
         {\"amount\": 5, \"token\": \"t \\\"1\\\"\", \"number\": N}"
    );
    let recorded = Invocation { body: pay.body.recorded().clone(), ..pay.clone() };
    assert_eq!(
        sent(&recorded).replace(&unique.to_string(), "N"),
        "POST | /pay/red?to=ann%40x.org | X-Token: [redacted] ; Content-Type: application/json | \
         {\"amount\": 5, \"token\": \"{token}\", \"number\": N}"
    );
    let means = r#"[{"object":"bank","function":"withdraw","account":"ann@x.org","amount":5}]"#;
    assert_eq!(pay.body.get("means").map(Datum::to_string).as_deref(), Some(means));
    users.heard(0, &pay, &Completion::ok(history::NIL).into());
    assert_eq!(users.rest(0).then, None, "the last step");
}

#[test]
fn a_scenario_ends_with_an_answer_that_lacks_something_and_its_row_is_free_again() {
    let mut users = read(SHOP).unwrap_or_else(|wrong| panic!("{wrong}"));
    let row = |invoked: &Invocation| sent(invoked).rsplit("user=").next().unwrap_or_default().to_string();
    let first = [users.invocation(1, 0), users.invocation(2, 1)];
    assert_eq!(first.each_ref().map(row), ["ann%40x.org", "ben%40x.org"], "one user at a time");
    users.heard(0, &first[0], &answer(r#"{"wrong": "there is no value at `/token`"}"#));
    assert_eq!(users.rest(0).then, None);
    users.heard(1, &first[1], &Completion::info(ErrorKind::Timeout).into());
    assert_eq!([users.invocation(3, 1), users.invocation(4, 0)].each_ref().map(row), ["ann%40x.org", "ben%40x.org"]);
}

#[test]
fn weights_are_kept_and_audits_ask_for_every_row() {
    let text = r#"
[[workload.scenario]]
name = "often"
weight = 3
step = [{ request = "GET /a" }]
[[workload.scenario]]
name = "seldom"
step = [{ request = "GET /b" }]
[workload.data.customers]
file = "customers.csv"
[[workload.audit]]
each = "customers"
request = "GET /{customers.email}"
take = { money = "/money" }
means = { function = "read", account = "{customers.email}", value = "{money}" }
"#;
    let mut users = read(text).unwrap_or_else(|wrong| panic!("{wrong}"));
    let mut counts: BTreeMap<String, u32> = BTreeMap::new();
    (0..4000).for_each(|index| *counts.entry(sent(&users.invocation(index, 0))).or_default() += 1);
    assert!(counts["GET | /a |  | "].abs_diff(3000) < 150, "{counts:?}");
    assert_eq!(
        users.first().iter().map(sent).collect::<Vec<_>>(),
        ["GET | /ann%40x.org |  | ", "GET | /ben%40x.org |  | "]
    );
    assert_eq!(users.last().len(), 2);
}

fn check(text: &str, expected: Expect) {
    expected.assert_eq(&read(text).err().unwrap_or_else(|| "nothing is wrong".to_string()));
}

#[test]
fn a_value_that_nothing_gives_is_reported_with_its_line() {
    check(
        r#"
[workload.data.customers]
file = "customers.csv"
[[workload.scenario]]
name = "buy"
[[workload.scenario.step]]
name = "early"
request = "GET /a/{token}"
headers = ["X: {customers.emial}"]
[[workload.scenario.step]]
name = "log in"
request = "POST /login/{email}"
body = "{colour}"
take = { token = "$.token", id = "token" }
means = { function = "sel", item = "tea" }
[[workload.scenario.step]]
request = "POST /pay/{tokn}"
means = { function = "transfer", from = 1 }
"#,
        expect![[r#"
            error: `{token}` is not known yet: the step `log in` takes it
              --> my.toml:10:11
               |
            10 | request = "GET /a/{token}"
               |           ^^^^^^^^^^^^^^^^
               |
               = help: use it in a later step

            error: `customers.csv` has no column `emial`
              --> my.toml:11:11
               |
            11 | headers = ["X: {customers.emial}"]
               |           ^^^^^^^^^^^^^^^^^^^^^^^^
               |
               = help: did you mean `{customers.email}`?

            error: nothing gives `{email}` a value
              --> my.toml:14:11
               |
            14 | request = "POST /login/{email}"
               |           ^^^^^^^^^^^^^^^^^^^^^
               |
               = help: did you mean `{customers.email}`?

            error: nothing gives `{colour}` a value
              --> my.toml:15:8
               |
            15 | body = "{colour}"
               |        ^^^^^^^^^^
               |
               = help: take it from the answer of an earlier step: `take = { colour = "/colour" }`; braces as such are `{{colour}}`

            error: `token` does not say where `id` is
              --> my.toml:16:8
               |
            16 | take = { token = "$.token", id = "token" }
               |        ^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^
               |
               = help: write a JSON pointer, `/token`, or `header NAME`, `cookie NAME`, `text BEFORE*AFTER`, `body`

            error: `$.token` does not say where `token` is
              --> my.toml:16:8
               |
            16 | take = { token = "$.token", id = "token" }
               |        ^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^
               |
               = help: write a JSON pointer, `/token`, or `header NAME`, `cookie NAME`, `text BEFORE*AFTER`, `body`

            error: there is no checker for `sel`
              --> my.toml:17:22
               |
            17 | means = { function = "sel", item = "tea" }
               |                      ^^^^^
               |
               = help: did you mean `sell`?

            error: nothing gives `{tokn}` a value
              --> my.toml:19:11
               |
            19 | request = "POST /pay/{tokn}"
               |           ^^^^^^^^^^^^^^^^^^
               |
               = help: did you mean `{token}`?

            error: `transfer` does not say all of it
              --> my.toml:20:22
               |
            20 | means = { function = "transfer", from = 1 }
               |                      ^^^^^^^^^^
               |
               = help: `{ function = "transfer", from = "{from}", to = "{to}", amount = 1 }`
        "#]],
    );
}

#[test]
fn a_plan_without_steps_says_what_is_missing() {
    check(
        "",
        expect![[r#"
        error: there is no scenario
         --> my.toml:2:8
          |
        2 | kind = 'scenario'
          |        ^^^^^^^^^^
          |
          = help: add `[[workload.scenario]]` with a `name`, and below it `[[workload.scenario.step]]` with a `request`
    "#]],
    );
    check(
        "[[workload.scenario]]\nname = 'x'",
        expect![[r#"
        error: the scenario `x` has no steps
         --> my.toml:3:1
          |
        3 | [[workload.scenario]]
          | ^^^^^^^^^^^^^^^^^^^^^
          |
          = help: add `[[workload.scenario.step]]` below it, with a `request`
    "#]],
    );
    check(
        "[[workload.scenario]]\nstep = [{ request = '/x' }]\n[[workload.audit]]\nrequest = 'GET /{user}'",
        expect![[r#"
            error: `/x` is not a request
             --> my.toml:4:21
              |
            4 | step = [{ request = '/x' }]
              |                     ^^^^
              |
              = help: write it like `GET /items/{item}`; a space in the path is `%20`

            error: nothing gives `{user}` a value in an audit
             --> my.toml:6:11
              |
            6 | request = 'GET /{user}'
              |           ^^^^^^^^^^^^^
              |
              = help: an audit has no user: take it out

            warning: no checker sees the result of this audit
             --> my.toml:6:11
              |
            6 | request = 'GET /{user}'
              |           ^^^^^^^^^^^^^
              |
              = help: say what the answer means: `means = { function = "read", account = ..., value = "{balance}" }`
        "#]],
    );
}
