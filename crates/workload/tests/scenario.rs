//! Tests the requests that scenarios generate, and the diagnostics for wrong scenarios.

use std::collections::BTreeMap;

use base::{Seed, Time};
use expect_test::{Expect, expect};
use history::{Answer, Completion, Datum, ErrorKind, Invocation};
use plan::Document;
use workload::{Generator, Workload};

const CUSTOMERS: &str = "email,password\nann@x.org,a&b\nben@x.org,b\n";

fn read(text: &str) -> Result<Box<dyn Generator>, String> {
    let text = format!("[workload]\nkind = 'scenario'\n{text}");
    let mut document = Document::parse("my.toml", &text).map_err(|wrong| wrong.to_string())?;
    document.attach("workload.data.customers.file", Ok::<_, String>(CUSTOMERS.to_string()));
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
    let agent = format!("User-Agent: assize/{}\r\n", base::release::VERSION);
    words.map(|word| word.replace(&agent, "").trim_end().replace("\r\n", " ; ")).collect::<Vec<_>>().join(" | ")
}

fn answer(json: &str) -> Answer {
    Answer { completion: Completion::ok(history::NIL), body: Datum::parse(json).expect("JSON") }
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn a_user_goes_through_the_steps_with_its_values() {
    let mut users = read(SHOP).unwrap_or_else(|wrong| panic!("{wrong}"));
    let log_in = users.invocation(7, 0);
    let kind = "Content-Type: application/x-www-form-urlencoded";
    assert_eq!(sent(&log_in), format!("POST | /login | {kind} | user=ann%40x.org&password=a%26b"));
    users.on_complete(0, &log_in, &mut answer(r#"{"took": {"token": "t \"1\""}}"#), None);
    let rest = users.think_time(0);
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
    users.on_complete(0, &pay, &mut Completion::ok(history::NIL).into(), None);
    assert_eq!(users.think_time(0).then, None, "the last step");
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn a_scenario_ends_with_an_answer_that_lacks_something_and_its_row_is_free_again() {
    let mut users = read(SHOP).unwrap_or_else(|wrong| panic!("{wrong}"));
    let row = |invoked: &Invocation| {
        sent(invoked).split("user=").nth(1).and_then(|rest| rest.split('&').next()).unwrap_or_default().to_string()
    };
    let first = [users.invocation(1, 0), users.invocation(2, 1)];
    assert_eq!(first.each_ref().map(row), ["ann%40x.org", "ben%40x.org"], "one user at a time");
    users.on_complete(0, &first[0], &mut answer(r#"{"wrong": "there is no value at `/token`"}"#), None);
    assert_eq!(users.think_time(0).then, None);
    users.on_complete(1, &first[1], &mut Completion::info(ErrorKind::Timeout).into(), None);
    assert_eq!([users.invocation(3, 1), users.invocation(4, 0)].each_ref().map(row), ["ann%40x.org", "ben%40x.org"]);
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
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
        users.initial_operations().iter().map(sent).collect::<Vec<_>>(),
        ["GET | /ann%40x.org |  | ", "GET | /ben%40x.org |  | "]
    );
    assert_eq!(users.final_reads().len(), 2);
}

fn check(text: &str, expected: Expect) {
    expected.assert_eq(&read(text).err().unwrap_or_else(|| "nothing is wrong".to_string()));
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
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
               = help: use it in a later step, or `{taken.token}` in that step's `check`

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

            error: `$.token` does not say where `token` is
              --> my.toml:16:18
               |
            16 | take = { token = "$.token", id = "token" }
               |                  ^^^^^^^^^
               |
               = help: write a JSON pointer, `/token`, or `css SELECTOR`, `regex PATTERN`, `header NAME`, `cookie NAME`, `text BEFORE*AFTER`, `body`, `status`

            error: `token` does not say where `id` is
              --> my.toml:16:34
               |
            16 | take = { token = "$.token", id = "token" }
               |                                  ^^^^^^^
               |
               = help: write a JSON pointer, `/token`, or `css SELECTOR`, `regex PATTERN`, `header NAME`, `cookie NAME`, `text BEFORE*AFTER`, `body`, `status`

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
#[ignore = "wall clock: cargo xtask test"]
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
              = help: write it like `GET /items/{item}`, `GRPC package.Service/Method` or `WS /path`; a space in the path is `%20`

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

/// What one user sends and how long it pauses, until it has begun so many iterations or sent twelve
/// requests. `respond` gives the answer to a request.
fn walk(plan: &str, iterations: u64, respond: impl Fn(&str) -> Answer) -> String {
    let mut users = read(plan).unwrap_or_else(|wrong| panic!("{wrong}"));
    let mut lines = Vec::new();
    let mut index = 0;
    while index < iterations && lines.len() < 12 {
        let rest = users.prepare(index, 0, Time::ZERO).unwrap_or_else(|| {
            let invoked = users.invocation(index, 0);
            lines.push(sent(&invoked).trim_end_matches([' ', '|']).to_string());
            users.on_complete(0, &invoked, &mut respond(&sent(&invoked)), None);
            users.think_time(0)
        });
        lines.extend((!rest.pause.is_zero()).then(|| format!("pause {:?}", rest.pause)));
        index += u64::from(rest.then.is_none());
    }
    lines.join("\n")
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn loops_conditions_and_choices_decide_what_is_sent() {
    let plan = r#"
        vars = { sizes = ["s", "m"], next = 1 }
        [[workload.scenario]]
        step = [
            { think = "1s" },
            { for_each = { size = "{sizes}" }, step = [{ request = "GET /{size}/{loop}", if = "{size} != s" }] },
            { request = "GET /page/{next}", take.next = "/next", while = ["{next} < 10", "{iteration} == 1"] },
            { choose = "in-turn", repeat = 2, step = [{ request = "GET /a" }, { request = "GET /b" }, { request = "GET /c" }] },
            { request = "GET /never", chance = "0%" },
        ]"#;
    let respond = |sent: &str| match sent.split(' ').nth(2) {
        Some("/page/1") => answer(r#"{"took": {"next": 9}}"#),
        Some("/page/9") => answer(r#"{"took": {"next": 10}}"#),
        _ => answer("null"),
    };
    let expected = "pause 1s,/m/2,/page/1,/page/9,/a,/b,pause 1s,/m/2,/c,/a";
    assert_eq!(walk(plan, 2, respond).replace("GET | ", "").replace('\n', ","), expected);
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn a_login_is_repeated_until_it_succeeds_and_its_token_and_row_stay() {
    let plan = r#"
        data.customers.file = "customers.csv"
        headers = ["X-Id: {id}", "User-Agent:"]
        [[workload.scenario]]
        step = [{ once = true, request = "GET /in/{iteration}/{customers.email}", take.id = "/id" }, { request = "GET /{customers.email}" }]"#;
    let respond = |sent: &str| match sent.split('/').nth(2) {
        Some("1") => Completion::fail(ErrorKind::Other).into(),
        Some(_) => answer(r#"{"took": {"id": 7}}"#),
        None => answer("null"),
    };
    expect![[r#"
        GET | /in/1/ann%40x.org
        GET | /in/2/ann%40x.org
        GET | /ann%40x.org | X-Id: 7
        GET | /ann%40x.org | X-Id: 7"#]]
    .assert_eq(&walk(plan, 3, respond));
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn a_loop_without_requests_pauses_longer_and_longer() {
    let plan =
        "[[workload.scenario]]\nstep = [{ while = '{user} == 0', step = [{ request = 'GET /', chance = '0%' }] }]";
    assert!(walk(plan, 1, |_| answer("null")).starts_with("pause 100ms\npause 200ms\npause 400ms"));
    let plan = "[[workload.scenario]]\nstep = [{ request = 'GET /', once = true }]";
    assert!(walk(plan, u64::MAX, |_| answer("null")).ends_with("pause 5s"));
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn built_in_values_are_seeded_and_give_way_to_those_of_the_plan() {
    let plan =
        "[[workload.scenario]]\nstep = [{ request = 'POST /{uuid}/{uuid}', body = '{now} {now.s} {random 5..5}' }]";
    let sent = walk(plan, 1, |_| answer("null"));
    let ids = Vec::from_iter(sent.split(['/', ' ']).filter(|word| word.len() == 36));
    assert!(ids[0] != ids[1] && sent.ends_with("2030-06-15T15:06:40.000Z 1907766400 5"), "{sent}");
    assert_eq!(sent, walk(plan, 1, |_| answer("null")));
    assert!(walk(&format!("draw.uuid = ['own']\n{plan}"), 1, |_| answer("null")).contains("/own/own"));
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn what_is_made_of_a_secret_is_recorded_with_its_placeholder() {
    let plan = r#"
        data.customers.file = "customers.csv"
        [[workload.scenario]]
        [[workload.scenario.step]]
        request = "POST /{copy}/{uuid}"
        set.copy = "{customers.password}"
        basic_auth = { user = "ann", password = "{customers.password}" }
        multipart = { pin = "{customers.email}", tag = ["a", "b"] }"#;
    let invoked = read(plan).unwrap_or_else(|wrong| panic!("{wrong}")).invocation(0, 0);
    let real = sent(&invoked);
    let recorded = invoked.body.recorded().to_string();
    for secret in ["a%26b", "YW5uOmEmYg==", "ann@x.org"] {
        assert!(real.contains(secret) && !recorded.contains(secret), "{secret}: {real}\n{recorded}");
    }
    assert!(recorded.contains(&real.split(['/', ' ']).find(|word| word.len() == 36).expect("a UUID").to_string()));
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn mistakes_in_sessions_are_named() {
    for (step, message) in [
        ("if = '{user}'", "is not a condition"),
        ("if = '{user} == 1 && {user} == 2'", "more than one comparison"),
        ("while = '{nobody} == 1'", "nothing gives `{nobody}` a value"),
        ("body = '{fn.sum(1, 2)}'", "is no call of a function"),
        ("body = '{fn.hash(sha3, {user})}'", "{fn.hash(md5|"),
        ("body = '{fn.base64(a, b)}'", "put an argument with a comma in quotes"),
        ("body = '{fn.date(%F, soon)}'", "are wrong"),
        ("body = '{fn.upper({nobody})}'", "nothing gives `{nobody}` a value"),
        ("check.text = '{taken.id}'", "the same step takes"),
        ("take.id = '/id', check.text = '{fn.upper({taken.id})}'", "a function cannot use"),
        ("check.absent = 'error'", "is not a JSON pointer"),
        ("repeat = '5..2'", "no number of passes"),
        ("every = '1s'", "is for polling"),
        ("take.a = 'css a + b'", "not a supported CSS selector"),
        ("take.a = { regex = 'a(b)', group = 2 }", "has no group 2"),
        ("take.a = { css = 'a', match = 0 }", "is no match"),
        ("check.regex = '(?=a)'", "is not a regular expression"),
        ("check = [{ status = 200 }, { status = 201 }]", "no status passes"),
        ("multipart.a = { type = 'a/b' }", "needs either `file` or `text`"),
        ("step = [{ request = 'GET /' }]", "has a `request` and steps"),
        ("share_pacing = 'all'", "no pacing to share"),
        ("next_row = 'people'", "there is no data `people`"),
    ] {
        let wrong = read(&format!("[[workload.scenario]]\nstep = [{{ request = 'GET /', {step} }}]")).err();
        assert!(wrong.as_ref().is_some_and(|wrong| wrong.contains(message)), "{step}: {wrong:?}");
    }
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn functions_compute_and_other_braces_stay_text() {
    for (body, expected) in [
        ("{fn.add(9007199254740993, {iteration})} {fn.sub(1, 3)} {fn.mod(7, 4)}", "9007199254740994 -2 3"),
        ("{fn.pad(42, 5)} {fn.pad(-7, 2)} {fn.pad(123, 2)}", "00042 -07 123"),
        ("{fn.mul(19.99, 3)} {fn.div(7, 2)} {fn.round({fn.div(2, 3)}, 2)} {fn.add({word}, 1)}", "59.97 3.5 0.67 NaN"),
        (
            "{fn.date('%d %b, %H:%M', -1d 2h)} {fn.date(%F, 1mo)} {fn.date(%s%3f)}",
            "14 Jun, 13:06 2030-07-15 1907766400000",
        ),
        (
            "{fn.hash(md5, abc)} {fn.hash(sha1, abc, base64)}",
            "900150983cd24fb0d6963f7d28e17f72 qZk+NkcGgWq6PiVxeFDCbJzQ2J0=",
        ),
        (r#"{fn.count('[5, 6]')} {fn.count()} {fn.item('["a", "b"]', 2)} {fn.url_decode(a+%2B)}"#, "2 0 b a +"),
        // RFC 4231, test case 2.
        (
            "{fn.hmac(sha256, Jefe, what do ya want for nothing?)}",
            "5bdcc146bf60754e6a042426089575c75a003f089d2739839dec58b964ec3843",
        ),
        (
            "{fn.base64({word})} {fn.base64_decode(YSwiYg==)} {fn.url_encode({fn.upper({word})})}",
            r#"YSwiYg== a,"b A%2C%22B"#,
        ),
        (
            r#"{"n": {fn.add(1, 2)}, "t": "{fn.lower("A, {word}")}", "r": {fn.random_text(2, 7)}}"#,
            r#"{"n": 3, "t": "a, a,\"b", "r": "77"}"#,
        ),
        (
            r#"{add(a: 1)} {fn.call(this, "a")} {{fn.add(1, 2)}} {fn.add(1"#,
            r#"{add(a: 1)} {fn.call(this, "a")} {fn.add(1, 2)} {fn.add(1"#,
        ),
    ] {
        let plan = format!(
            "vars.word = 'a,\"b'\n[[workload.scenario]]\nstep = [{{ request = 'POST /', body = '''{body}''' }}]"
        );
        assert_eq!(walk(&plan, 1, |_| answer("null")).rsplit(" | ").next(), Some(expected));
    }
    let plan = "[[workload.scenario]]\nstep = [{ request = 'GET /{fn.random_text(9)}/{fn.random_text(9, abcdef)}' }]";
    let sent = walk(plan, 2, |_| answer("null"));
    assert!(sent == walk(plan, 2, |_| answer("null")) && sent.lines().next() != sent.lines().last(), "{sent}");
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn what_a_function_makes_of_a_secret_is_secret() {
    let plan = "data.customers.file = 'customers.csv'
        [[workload.scenario]]
        step = [{ request = 'GET /{fn.base64(ann:{customers.password})}/{fn.base64(ann)}' }]";
    let invoked = read(plan).unwrap_or_else(|wrong| panic!("{wrong}")).invocation(0, 0);
    assert!(invoked.body.recorded().to_string().contains("/{fn.base64(ann:{customers.password})}/YW5u\""));
    assert_eq!(invoked.body.get("secrets"), Some(&["YW5uOmEmYg==".into()].into()), "an answer may quote it");
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn values_can_stay_and_a_step_can_run_exactly_once() {
    let plan = r#"
        data.customers.file = "customers.csv"
        vars.next = "start"
        [[workload.scenario]]
        keep_values = true
        step = [
            { exactly_once = true, request = "GET /in/{customers.email}" },
            { request = "GET /{iteration.all}/{next}/{customers.email}", take.next = { json = "/next", optional = true } },
            { request = "GET /end", if = "{iteration} == 3" },
        ]"#;
    let respond = |sent: &str| match sent.split('/').nth(1) {
        Some("in") => Completion::fail(ErrorKind::Other).into(),
        Some("2") => answer(r#"{"took": {"next": 7}}"#),
        _ => answer("null"),
    };
    let expected = "/in/ann%40x.org,/2/start/ben%40x.org,/3/7/ann%40x.org,/end,/4/7/ben%40x.org";
    assert_eq!(walk(plan, 4, respond).replace("GET | ", "").replace('\n', ","), expected);
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn a_step_with_pacing_waits_for_the_rest_of_its_interval() {
    let mut users =
        read("[[workload.scenario]]\nstep = [{ repeat = 3, step = [{ request = 'GET /', pacing = '5s' }] }]").unwrap();
    assert_eq!(users.prepare(0, 0, Time::ZERO), None);
    for (done, pause) in [(2, 3), (11, 0)] {
        let invoked = users.invocation(0, 0);
        users.on_complete(0, &invoked, &mut answer("null"), Some(Time(done * 1_000_000_000)));
        assert_eq!(users.think_time(0).pause.as_secs(), pause);
    }
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn a_shared_pacing_grows_with_the_users_that_run() {
    for (group, pause) in [("load", 3), ("all", 7)] {
        let step =
            format!("{{ repeat = 2, step = [{{ request = 'GET /', pacing = '1s', share_pacing = '{group}' }}] }}");
        let mut users = read(&format!("[[workload.scenario]]\nstep = [{step}]")).unwrap();
        users.sessions_mut().unwrap().set_running(0, 3, 7);
        assert_eq!(users.prepare(0, 0, Time::ZERO), None);
        let invoked = users.invocation(0, 0);
        users.on_complete(0, &invoked, &mut answer("null"), Some(Time::ZERO));
        assert_eq!(users.think_time(0).pause.as_secs(), pause);
    }
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn a_loop_can_take_a_row_for_each_pass_and_see_its_last_result() {
    let plan = r#"
        data.customers = { file = "customers.csv", order = "in-turn" }
        [[workload.scenario]]
        on_error = "continue"
        step = [{ repeat = 3, next_row = "customers", request = "GET /{customers.email}/{last.ok}" }]"#;
    let respond =
        |sent: &str| if sent.contains("ben") { Completion::fail(ErrorKind::Other).into() } else { answer("null") };
    let sent = walk(plan, 2, respond).replace("GET | /", "").replace("%40x.org", "").replace('\n', " ");
    assert_eq!(sent, "ann/true ben/true ann/false ben/true ann/false ben/true");
    let wrong = read(&plan.replace(r#", order = "in-turn""#, "")).err().unwrap();
    assert!(wrong.contains("has one row for each iteration"), "{wrong}");
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn a_pause_with_a_deviation_is_normally_distributed() {
    let plan = "[[workload.scenario]]\nstep = [{ think = '10s', deviation = '1s' }, { request = 'GET /' }]";
    let mut users = read(plan).unwrap();
    let pauses =
        Vec::from_iter((0..4000).map(|index| users.prepare(index, 0, Time::ZERO).unwrap().pause.as_secs_f64()));
    for (limit, share) in [(8.0, 0.023), (9.0, 0.159), (10.0, 0.5), (11.0, 0.841), (12.0, 0.977)] {
        let below = pauses.iter().filter(|pause| **pause < limit).count() as f64 / 4000.0;
        assert!((below - share).abs() < 0.02, "{below} are below {limit} s");
    }
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn pacing_leaves_a_pause_for_what_the_iteration_did_not_use() {
    let mut users =
        read("[[workload.scenario]]\npacing = '10s'\nstep = [{ request = 'GET /', think = '1s' }]").unwrap();
    // The last iteration was due before the user was free, at 23 s.
    for (index, (due, done, pause)) in (0..).zip([(0, 3, 7), (10, 22, 1), (15, 25, 8)]) {
        assert_eq!(users.prepare(index, 0, Time(due * 1_000_000_000)), None);
        let invoked = users.invocation(index, 0);
        users.on_complete(
            0,
            &invoked,
            &mut Completion::fail(ErrorKind::Other).into(),
            Some(Time(done * 1_000_000_000)),
        );
        assert_eq!(users.think_time(0).pause.as_secs(), pause);
    }
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn a_failed_check_ends_the_iteration_only_if_the_plan_says_so() {
    for (setting, goes_on) in [("", true), ("on_failed_check = 'end'", false)] {
        let steps = "step = [{ request = 'GET /a', check.text = 'a' }, { request = 'GET /b' }]";
        let mut users = read(&format!("[[workload.scenario]]\nname = 'a'\n{setting}\n{steps}")).unwrap();
        let first = users.invocation(0, 0);
        let mut failed = answer("{}");
        failed.completion.error = ErrorKind::Unexpected;
        users.on_complete(0, &first, &mut failed.clone(), None);
        assert_eq!(users.think_time(0).then.is_some(), goes_on);
    }
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn a_step_without_a_response_sets_its_defaults_only_if_the_plan_says_so() {
    for (takes, path) in [(false, "/b/"), (true, "/b/none")] {
        let steps = "step = [{ request = 'GET /a', take.id = { json = '/id', default = 'none' } }, { request = 'GET /b/{id}' }]";
        let mut users =
            read(&format!("[[workload.scenario]]\non_error = 'continue'\ntake_on_error = {takes}\n{steps}")).unwrap();
        let first = users.invocation(0, 0);
        users.on_complete(0, &first, &mut Completion::fail(ErrorKind::Other).into(), None);
        assert_eq!(users.invocation(0, 0).body.get("send").unwrap().items()[1].text(), Some(path));
    }
}

#[test]
fn a_plans_own_value_wins_over_a_built_in_one() {
    let path = |plan: &str| sent(&read(plan).unwrap().invocation(0, 0)).split(" | ").nth(1).unwrap().to_string();
    for name in ["user", "unique", "uuid", "now", "iteration", "loop"] {
        for definition in [format!("draw.{name} = ['own']"), format!("vars.{name} = 'own'")] {
            assert_eq!(
                path(&format!("{definition}\nscenario = [{{ step = [{{ request = 'GET /{{{name}}}' }}] }}]")),
                "/own"
            );
        }
    }
    assert_eq!(
        path("scenario = [{ step = [{ if = '1 == 2', set.uuid = 'own' }, { request = 'GET /a{uuid}' }] }]"),
        "/a"
    );
}
