//! Each file in `testdata/` stands beside the plan that it gives.

use expect_test::{expect, expect_file};
use serde_json::{Value as Json, json};

use super::*;

const SAMPLES: [(&str, &str); 3] = [
    ("api.curl", include_str!("../testdata/api.curl")),
    ("shop.har", include_str!("../testdata/shop.har")),
    ("shop.jmx", include_str!("../testdata/shop.jmx")),
];

fn plan(name: &str, text: &str) -> String {
    let imported = import(name, text, &ImportOptions::default(), &|_| Some("id,name".into()));
    imported.map_or_else(|error| error.to_string(), |plan| plan.text)
}

/// The notes and the steps of a plan.
fn notes_and_steps(text: &str) -> String {
    let plan = plan("t", text);
    let notes = plan.lines().skip(1).take_while(|line| !line.is_empty());
    let steps = plan.lines().skip_while(|line| *line != "[[workload.scenario.step]]");
    notes.chain(steps).filter(|line| !line.is_empty()).map(|line| format!("{line}\n")).collect()
}

/// A JMeter element with its properties and children, on one line.
pub(crate) fn element(kind: &str, properties: &[(&str, &str)], children: &str) -> String {
    let property = |(name, value): &(&str, &str)| format!("<stringProp name=\"{name}\">{value}</stringProp>");
    format!("\n<{kind}>{}</{kind}><hashTree>{children}</hashTree>", String::from_iter(properties.iter().map(property)))
}

pub(crate) fn sampler(path: &str, children: &str) -> String {
    let url = format!("http://shop.test{path}");
    let flags = ["HTTPSampler.use_keepalive", "HTTPSampler.follow_redirects"].map(|name| (name, "true"));
    element("HTTPSamplerProxy", &[("HTTPSampler.path", &url), flags[0], flags[1]], children)
}

fn test_plan(elements: &[String]) -> String {
    let plan = element("TestPlan", &[], &element("ThreadGroup", &[], &elements.concat()));
    format!("<jmeterTestPlan><hashTree>{plan}</hashTree></jmeterTestPlan>")
}

#[test]
fn samples_give_their_plans_without_credentials() {
    for (name, text) in SAMPLES {
        let written = plan(name, text);
        expect_file![format!("../testdata/{name}.toml")].assert_eq(&written);
        assert!(!written.contains("s3cret") && !written.contains("0123456789"), "{written}");
        assert_eq!(plan(name, &format!("\u{feff}{}", text.replace('\n', "\r\n"))), written);
    }
}

#[test]
fn a_command_for_cmd_is_that_for_a_shell() {
    let cmd = "curl ^\"http://a.test/?a=1^&b=^%^20^\" ^\r\n  --data-raw ^\"^{^\\^\"a^\\^\":^\\^\"$b^\\^\"^}^\"";
    assert_eq!(plan("t", cmd), plan("t", r#"curl 'http://a.test/?a=1&b=%20' --data-raw '{"a":"$b"}'"#));
}

#[test]
fn each_command_is_read_by_the_rules_of_its_shell() {
    let bash = plan("t", r#"curl a.test -H "X-A: $USER_NAME" -d '{"a":"","b":"o'\''c ^\d"}'"#);
    for windows in [
        r#"curl a.test -H "X-A: %USER_NAME%" -d "{""a"":"""",""b"":""o'c ^\d""}""#,
        r#"C:\>curl a.test ^
            -H "X-A: %USER_NAME%" -d "{\"a\":\"\",\"b\":\"o'c ^\d\"}" > NUL"#,
        r#"PS C:\> curl.exe a.test -H "X-A: $env:USER_NAME" -d '{"a":"","b":"o''c ^\d"}'"#,
        r#"curl.exe a.test -H "X-A: ${env:USER_NAME}" `
            -d "{`"a`":"""",""b"":""o'c ^\d""}""#,
    ] {
        assert_eq!(plan("t", windows).replace("line 2", "line 1"), bash, "{windows}");
    }
    let mixed = "curl ^\"a.test/a^\" ^\n -I\ncurl 'a.test/^b' \\\n\n -I\n$ curl a.test/c \\\n> -I";
    assert_eq!(plan("t", mixed), plan("t", "curl -I a.test/a 'a.test/^b' a.test/c"));
}

/// A recording of `shop.test`. An entry is a request line, a status, and further JSON.
fn recording(entries: &[(&str, u16, Json)]) -> String {
    let entry = |(request, status, more): &(&str, u16, Json)| {
        let mut entry = more.clone();
        let (method, path) = request.split_once(' ').unwrap();
        let headers = |key: &str| {
            let lines = more[key].as_str().unwrap_or_default().lines().filter_map(|line| line.split_once(": "));
            Json::from_iter(lines.map(|(name, value)| json!({"name": name, "value": value})))
        };
        let url = if path.starts_with('/') { format!("https://shop.test{path}") } else { path.into() };
        entry["request"] = json!({"method": method, "url": url, "headers": headers("sent"), "postData": more["body"]});
        (entry["response"]["status"], entry["response"]["headers"]) = (json!(status), headers("got"));
        entry["response"]["content"] = more["content"].clone();
        entry
    };
    json!({"log": {"entries": Json::from_iter(entries.iter().map(entry))}}).to_string()
}

#[test]
fn a_recording_loses_what_never_reached_the_server_and_requires_no_failure() {
    let worker = json!({"response": {"_fetchedViaServiceWorker": true}});
    let entries = [
        ("GET /hsts", 307, json!({"got": "Location: /a\nNon-Authoritative-Reason: HSTS"})),
        ("GET /a", 200, json!({"response": {"_transferSize": 90}})),
        ("GET /a", 200, json!({"_fromCache": "disk"})),
        ("GET /a", 200, json!({"response": {"_transferSize": 0}})),
        ("GET /offline", 200, worker.clone()),
        ("POST /b", 200, worker),
        ("POST /b", 503, json!({})),
        ("GET /blocked", 0, json!({})),
        ("GET /me", 401, json!({})),
        ("GET /away", 302, json!({"got": "Location: /a"})),
        ("GET /a", 200, json!({"_fetchType": "Memory Cache"})),
        ("GET https://api.shop.test/a", 200, json!({})),
        ("GET /old", 304, json!({"sent": "If-None-Match: \"1\""})),
    ];
    expect![[r##"
        # not translated: requests to https://api.shop.test; `--origin` names the origins to import (entry 12)
        # note: left out: what the browser, its cache or a service worker answered (entries 1, 3, 4, 5, 6, 11)
        # note: the recording got status 503; the plan counts that as an error, and goes on (entry 7)
        # note: left out: reads that were blocked, cancelled or not answered (entry 8)
        # note: the recording got status 401; the step accepts it, and success too (entry 9)
        # note: a request asks whether a cached copy has changed; without its `If-` headers it fetches all (entry 13)
        [[workload.scenario.step]]
        request = "GET /a"
        [[workload.scenario.step]]
        request = "POST /b"
        on_error = "continue"
        [[workload.scenario.step]]
        request = "GET /me"
        check = { status = [200, 201, 202, 204, 304, 401] }
        redirects = true
        [[workload.scenario.step]]
        request = "GET /away"
        redirects = false
        [[workload.scenario.step]]
        request = "GET /old"
        headers = ['If-None-Match: "1"']
    "##]]
    .assert_eq(&notes_and_steps(&recording(&entries)));
}

#[test]
fn values_are_followed_through_their_encodings_or_listed() {
    let page = r#"<p data-key="aB3&#x2B;cD4eF5gH6"><script>t = "zY9xW8vU7tS6rQ5\/p"</script>"#;
    let cookie = r#"Set-Cookie: sid="ajax:12345678"; Path=/"#;
    let form = "application/x-www-form-urlencoded";
    let entries = [
        ("GET /", 200, json!({"content": {"mimeType": "text/html", "text": page}, "got": cookie})),
        ("GET /a/aB3%2BcD4eF5gH6", 200, json!({"got": "Link: </list?cursor=c0ffee00c0ffee00c0>; rel=next"})),
        (
            "GET /list?cursor=c0ffee00c0ffee00c0",
            200,
            json!({"content": {"encoding": "base64", "text": "eyJpZCI6N30="}}),
        ),
        (
            "POST /b?t=ajax%3A12345678",
            200,
            json!({"body": {"mimeType": "text/xml", "text": "<a><itemId>7</itemId></a>"}}),
        ),
        ("POST /c", 200, json!({"body": {"mimeType": form, "text": "id=7&n=a+b&id=8&t=zY9xW8vU7tS6rQ5%2Fp"}})),
        (
            "GET /d",
            200,
            json!({"sent": "Cookie: key=aB3+cD4eF5gH6; theme=dark; _ga=1; device=d3v1c3-1d; sid=other", "content": {"size": 20}}),
        ),
        ("POST /items/12", 200, json!({"body": {"params": [{"name": "f", "fileName": "a.gif", "value": "R0lG"}]}})),
    ];
    expect![[r##"
        # not translated: cookies that no response set: device (entry 6)
        # approximate: the body has a value from an earlier response, which stays as it was recorded (entry 5)
        # approximate: a script changed the cookie `sid`; the plan sends it as the server set it (entry 6)
        # approximate: the bytes of the upload `a.gif` were not recorded, so a short text is sent; write `file = "PATH"` in place of its `text` (entry 7)
        # approximate: ids and tokens may stay as they were recorded, because earlier responses lack their bodies (entry 7)
        # note: the recording has requests without cookies; the plan sends those that it gets (entries 2, 3, 4, 5, 7)
        # note: left out: the cookies of analytics scripts (entry 6)
        [[workload.scenario.step]]
        request = "GET /"
        take = { sid = { regex = '(?im)^set-cookie: sid="([^"]+)"', in = "headers" }, key = 'text data-key="*"' }
        [[workload.scenario.step]]
        request = "GET /a/{key}"
        take = { cursor = { regex = '(?im)cursor=([\w+/=.:-]+)', in = "headers" } }
        [[workload.scenario.step]]
        name = "GET /list"
        request = "GET /list?cursor={cursor}"
        take = { id = "/id" }
        [[workload.scenario.step]]
        name = "POST /b"
        request = "POST /b?t={sid}"
        headers = ["Content-Type: text/xml"]
        body = "<a><itemId>{id}</itemId></a>"
        [[workload.scenario.step]]
        request = "POST /c"
        headers = ["Content-Type: application/x-www-form-urlencoded"]
        body = "id={id}&n=a+b&id=8&t=zY9xW8vU7tS6rQ5%2Fp"
        [[workload.scenario.step]]
        request = "GET /d"
        headers = ["Cookie: key={key}; theme={theme_value}"]
        [[workload.scenario.step]]
        request = "POST /items/12"
        multipart = { f = { text = "a file of a load test", filename = "a.gif" } }
    "##]].assert_eq(&notes_and_steps(&recording(&entries)));
}

#[test]
fn credentials_are_found_by_their_place() {
    let commands = r#"curl -L admin:admin@a.test/admin/ -H 'Content-Type: text/xml' -d '<a><x:Password>pw</x:Password></a>'
        curl -L a.test/t/eyJhbGciOiJI.eyJzdWIiOiIx.c2ln -H 'Authorization: Basic YTpi' --json '{"max_tokens": "5", "pin": 1234}'"#;
    expect![[r##"
        # set the variable PASSWORD: `password` of line 1
        # set the variable PASSWORD_2: `Password` of line 1
        # set the variable PASSWORD_3: `password` of line 2
        # set the variable TOKEN: `token` of line 2
        # set the variable PIN: `pin` of line 2
        [[workload.scenario.step]]
        request = "POST /admin/"
        headers = ["Content-Type: text/xml", "Accept: */*"]
        basic_auth = { user = "admin", password = "{env.PASSWORD}" }
        body = "<a><x:Password>{env.PASSWORD_2}</x:Password></a>"
        [[workload.scenario.step]]
        request = "POST /t/{env.TOKEN}"
        headers = ["Content-Type: application/json", "Accept: application/json"]
        basic_auth = { user = "a", password = "{env.PASSWORD_3}" }
        body = '{"max_tokens": "5", "pin": {env.PIN}}'
    "##]]
    .assert_eq(&notes_and_steps(commands));
}

#[test]
fn timers_and_assertions_apply_to_every_sampler_in_their_scope() {
    let timer = element("UniformRandomTimer", &[("ConstantTimer.delay", "1000"), ("RandomTimer.range", "500")], "");
    let own_timer = element("ConstantTimer", &[("ConstantTimer.delay", "2000")], "");
    let within = element("DurationAssertion", &[("DurationAssertion.duration", "300")], "");
    let inner = element("GenericController", &[], &(sampler("/b", &own_timer) + &sampler("/c", "") + &within));
    expect![[r#"
        [[workload.scenario.step]]
        think = "1s..1500ms"
        [[workload.scenario.step]]
        request = "GET /a"
        think = "3s..3500ms"
        [[workload.scenario.step]]
        request = "GET /b"
        check = { within = "300ms" }
        think = "1s..1500ms"
        [[workload.scenario.step]]
        request = "GET /c"
        check = { within = "300ms" }
    "#]]
    .assert_eq(&notes_and_steps(&test_plan(&[sampler("/a", ""), inner, timer])));
}

#[test]
fn an_endless_loop_becomes_the_iteration() {
    let json = |path| [("JSONPostProcessor.referenceNames", "id"), ("JSONPostProcessor.jsonPathExprs", path)];
    let login = sampler("/login", &element("JSONPostProcessor", &json("$.items[*]['id']"), ""));
    let read = sampler("/items/${id}?n=${__Random(1,9)}&amp;t=${__time(,t)}", "");
    let endless = element("LoopController", &[("LoopController.loops", "-1")], &read);
    expect![[r##"
        # note: JMeter runs this until it is stopped; the plan for ten minutes (line 3)
        [[workload.scenario.step]]
        name = "before the loop"
        exactly_once = true
        [[workload.scenario.step.step]]
        request = "GET /login"
        take = { id = { json = "/items/*/id", match = "random", default = "" } }
        [[workload.scenario.step]]
        name = "GET /items/{id}"
        set = { t = "{now.ms}" }
        request = "GET /items/{id}?n={random 1..9}&t={t}"
    "##]]
    .assert_eq(&notes_and_steps(&test_plan(&[login, endless])));
}

#[test]
fn what_has_no_translation_is_listed_with_its_line() {
    let look_ahead =
        element("RegexExtractor", &[("RegexExtractor.refname", "a"), ("RegexExtractor.regex", "a(?=b)")], "");
    let elements = [
        sampler("/${__XPath(a.xml,a)}", &(look_ahead + &element("JSR223PostProcessor", &[], ""))),
        element("IfController", &[("IfController.condition", "a() || b()")], &element("JDBCSampler", &[], "")),
    ];
    expect![[r##"
        # not translated: the function `__XPath`; the plan has its call as text (line 4)
        # not translated: RegexExtractor: its pattern is invalid, or has look-around or back-references (line 5)
        # not translated: JSR223PostProcessor (line 6)
        # not translated: IfController: its steps run once in each iteration, in order (line 7)
        # not translated: JDBCSampler (line 8)
        # approximate: the URL has a character for which JMeter fails the sample; the plan sends it (line 4)
        [[workload.scenario.step]]
        request = "GET /${__XPath(a.xml,a)}"
    "##]]
    .assert_eq(&notes_and_steps(&test_plan(&elements)));
}

#[test]
fn bad_input_gets_its_line_and_a_hint() {
    let inputs = [
        "wget http://a.test/",
        "curl -H 'a: b'\n  http://a.test/",
        "curl \\\n 'http://a.test/",
        "{\"log\":\n{\"entries\": [",
        "{\"log\": {\"entries\": []}}",
        "{\"openapi\": \"3\"}",
        "<html/>",
        "<a>\n</b>",
        "\n<!DOCTYPE a [<!ENTITY b SYSTEM \"b.txt\">]><a>&b;</a>",
        &"<a b='/>'>\n".repeat(100_000),
        &test_plan(&[element("JDBCSampler", &[], "")]),
    ];
    expect![[r#"
        line 1: this is no HAR file, JMeter test plan or curl command
          help: import a browser's `.har` file, a JMeter `.jmx` file, or a text file with a curl command
        line 1: the command has no URL
          help: if the command has several lines, end each but the last with `\`
        line 2: the quote `'` is never closed
          help: copy the whole command
        line 2: the file is not JSON: EOF while parsing a list at line 2 column 13
          help: the file is cut off: save it again
        line 1: the recording has no request to import
          help: record while the network panel is open; `--origin` and `--assets` choose what is imported
        line 1: this JSON is no HAR file: it has no `log.entries`
          help: in the browser's network panel, choose "Save all as HAR" or "Export HAR"
        line 1: this XML is no JMeter test plan: it begins with `<html>`
          help: in JMeter, choose File > Save Test Plan as
        line 2: the file is not well-formed XML: expected 'a' tag, not 'b' at 2:1
          help: mend it there, or save the file again with JMeter
        line 2: the XML has a `<!DOCTYPE>`, which is not read
          help: remove it; JMeter writes none
        line 101: the XML nests more than 100 elements deep
          help: is it a file that JMeter has saved?
        line 2: the test plan sends no HTTP request that can be imported
          help: not translated: JDBCSampler (line 4)
    "#]]
    .assert_eq(&inputs.map(|text| plan("t", text) + "\n").concat());
}

#[test]
fn a_recording_keeps_the_order_and_the_pauses_that_the_server_saw() {
    let at = |second: u32, ms: u32, sent: &str| json!({"startedDateTime": format!("2026-01-01T00:00:0{second}Z"), "time": ms, "sent": sent});
    let preflight = "Access-Control-Request-Method: DELETE\nAccess-Control-Request-Headers: authorization";
    let entries = [
        ("DELETE /x", 200, at(0, 4000, "")),
        ("OPTIONS /x", 204, at(1, 10, preflight)),
        ("GET /meanwhile", 200, at(2, 10, "")),
        ("GET /later", 200, at(5, 10, "")),
    ];
    expect![[r##"
        # approximate: the export has left out `Authorization`, which the variable AUTHORIZATION must hold (entry 1)
        # set the variable AUTHORIZATION: `AUTHORIZATION` of entry 1
        [[workload.scenario.step]]
        request = "OPTIONS /x"
        headers = ["Access-Control-Request-Method: DELETE", "Access-Control-Request-Headers: authorization"]
        [[workload.scenario.step]]
        request = "DELETE /x"
        headers = ["Authorization: {env.AUTHORIZATION}"]
        [[workload.scenario.step]]
        request = "GET /meanwhile"
        think = "1s"
        [[workload.scenario.step]]
        request = "GET /later"
    "##]]
    .assert_eq(&notes_and_steps(&recording(&entries)));
}

#[test]
fn nothing_is_taken_from_the_body_of_a_304() {
    let content = json!({"text": r#"{"id": "4f7a9c21e05b7d36"}"#});
    let entries = [
        ("GET /item", 200, json!({"content": content})),
        ("GET /item", 304, json!({"content": content, "sent": "If-None-Match: 1"})),
        ("DELETE /items/4f7a9c21e05b7d36", 200, json!({})),
    ];
    expect![[r##"
        # note: a request asks whether a cached copy has changed; without its `If-` headers it fetches all (entry 2)
        [[workload.scenario.step]]
        request = "GET /item"
        take = { id = "/id" }
        [[workload.scenario.step]]
        name = "GET /item (2)"
        request = "GET /item"
        headers = ["If-None-Match: 1"]
        [[workload.scenario.step]]
        request = "DELETE /items/{id}"
    "##]]
    .assert_eq(&notes_and_steps(&recording(&entries)));
    expect![[r##"
        # approximate: a later step needs a value of a cached answer, so the plan fetches that in full (entry 1)
        # note: a request asks whether a cached copy has changed; without its `If-` headers it fetches all (entry 1)
        [[workload.scenario.step]]
        request = "GET /item"
        take = { id = "/id" }
        [[workload.scenario.step]]
        request = "DELETE /items/{id}"
    "##]]
    .assert_eq(&notes_and_steps(&recording(&entries[1..])));
}

#[test]
fn a_short_id_comes_from_its_kind_of_object() {
    let answer = |text: &str| json!({"content": {"text": text}});
    let order =
        json!({"body": {"mimeType": "application/json", "text": r#"{"productId": 1, "user_id": 1, "shopId": 1}"#}});
    let entries = [
        ("GET /me", 200, answer(r#"{"user": {"id": 1}}"#)),
        ("GET /products", 200, answer(r#"{"data": [{"id": 1}]}"#)),
        ("GET /products/1", 200, json!({})),
        ("POST /orders", 200, order),
    ];
    expect![[r##"
        # approximate: an id of `shop` is taken from another kind of object that had the same number (entry 4)
        [[workload.scenario.step]]
        request = "GET /me"
        take = { id_2 = "/user/id" }
        [[workload.scenario.step]]
        request = "GET /products"
        take = { id = "/data/0/id" }
        [[workload.scenario.step]]
        request = "GET /products/{id}"
        [[workload.scenario.step]]
        request = "POST /orders"
        headers = ["Content-Type: application/json"]
        body = '{"productId": {id}, "user_id": {id_2}, "shopId": {id_2}}'
    "##]]
    .assert_eq(&notes_and_steps(&recording(&entries)));
}

#[test]
fn a_frame_of_another_site_is_not_the_endpoint() {
    let frame =
        json!({"sent": "Sec-Fetch-Dest: iframe\nSec-Fetch-Site: cross-site", "content": {"mimeType": "text/html"}});
    let entries = [("GET https://ads.test/", 200, frame), ("GET /cart", 200, json!({}))];
    assert!(plan("t", &recording(&entries)).contains(r#"endpoints = ["https://shop.test"]"#));
    let beacon = ("POST https://beacon.test/", 204, json!({"sent": "Referer: https://ads.test/"}));
    assert!(plan("t", &recording(&[entries[0].clone(), beacon])).contains("no request to import"));
}

#[test]
fn the_sample_values_of_a_manual_change_nothing_silently() {
    let plan = plan("t", r#"curl 'a.test/<USER ID>/a b' --json '{"client_secret": "client_secret"}'"#);
    assert!(
        plan.contains(r#"{"client_secret": "{env.CLIENT_SECRET}"}"#) && plan.contains("a space in a URL"),
        "{plan}"
    );
}

#[test]
fn a_variable_that_may_be_the_whole_path_is_listed() {
    assert!(plan("t", "curl https://a.test$TARGET").contains("a variable right after the host"));
    for url in ["https://$NAME.a.test/$ID", "https://a.test:$PORT/b", "$BASE/b", "https://node$N/b"] {
        assert!(!plan("t", &format!("curl {url}")).contains("not translated"), "{url}");
    }
}

#[test]
fn each_item_of_a_secret_list_becomes_a_variable() {
    let body =
        r#"{"api_keys": ["plum", "", "pe]ar", ["fig"], ["lime"]], "otp": [4711, 4712], "tags": ["red", "blue"]}"#;
    let plan = plan("t", &format!("curl a.test --json '{body}'"));
    for item in ["plum", "pe]ar", "fig", "lime", "4711", "4712"] {
        assert!(!plan.contains(item), "{item}: {plan}");
    }
    for kept in ["{env.API_KEYS_4}", "{env.OTP_2}", "tags", "blue"] {
        assert!(plan.contains(kept), "{kept}: {plan}");
    }
}

#[test]
fn a_default_of_the_shell_is_the_value_unless_it_is_secret() {
    let plan = plan("t", "B=2\ncurl -u \"${USER:-ann}:${PASSWORD:-x}\" a.test/${A:-1}/${B:-1}");
    assert!(plan.contains("GET /1/2") && plan.contains("\"ann\"") && plan.contains("{env.PASSWORD}"), "{plan}");
    assert!(!plan.contains("approximate"), "{plan}");
}

#[test]
fn cookies_that_the_client_withheld_are_not_stored_or_listed() {
    let entry = |sent: &str, got: &str| json!({"sent": format!("Accept-Encoding: gzip\n{sent}"), "got": got});
    let across = "Sec-Fetch-Site: cross-site";
    let sets = ("GET /a", 200, entry("", "Set-Cookie: a=1; Path=/"));
    let plan_of = |later: &[(&str, u16, Json)]| plan("t", &recording(&[std::slice::from_ref(&sets), later].concat()));
    assert!(plan_of(&[("GET /b", 200, entry(across, ""))]).contains("cookies = false"));
    let parallel = plan_of(&[sets.clone(), ("GET /b", 200, entry(across, ""))]);
    assert_eq!(parallel.matches("cookies = false").count(), 2, "{parallel}");
    let cleaned = plan_of(&[("GET /b", 200, entry("", ""))]);
    assert!(!cleaned.contains("cookies = false") && !cleaned.contains("approximate"), "{cleaned}");
    let mixed = plan_of(&[("GET /b", 200, entry("", "")), ("GET /c", 200, entry("Cookie: a=1", ""))]);
    assert!(mixed.contains("a request without the cookie `a`") && !mixed.contains("cookies = false"), "{mixed}");
    let logout = ("GET /out", 200, entry("Cookie: a=1", "Set-Cookie: a=; Path=/"));
    assert!(!plan_of(&[logout, ("GET /b", 200, entry("", ""))]).contains("cookie"));
    assert!(plan_of(&[("GET /b", 200, entry("Cookie: lang=de", ""))]).contains("cookies = false"));
    let scoped = ("GET /c/d", 200, entry("Cookie: a=1", "Set-Cookie: c=2"));
    assert!(plan_of(&[scoped, ("GET /b", 200, entry("Cookie: a=1; c=2", ""))]).contains("Cookie: c={c_value}"));
}

#[test]
fn an_echo_is_not_the_source_of_an_id() {
    let entries = [
        ("GET /me", 200, json!({"content": {"text": r#"{"account": "4f7a9c21e05b"}"#}})),
        ("GET /users/4f7a9c21e05b", 200, json!({"content": {"text": r#"{"shown": "4f7a9c21e05b"}"#}})),
        ("GET /files?owner=eq.4f7a9c21e05b", 200, json!({})),
    ];
    assert!(plan("t", &recording(&entries)).contains("GET /files?owner=eq.{account}"));
}

#[test]
fn pages_and_assets_are_known_by_what_the_page_asked_for() {
    let of_worker = json!({"_resourceType": "Image", "response": {"_fetchedViaServiceWorker": true}});
    let entries = [
        ("GET /", 200, json!({"_resourceType": "Document", "content": {"mimeType": "text/html"}})),
        ("GET /logo", 200, of_worker),
        ("GET /logo", 200, json!({"_resourceType": "Fetch"})),
        ("POST https://ads.test/", 200, json!({})),
        ("POST https://ads.test/", 200, json!({})),
        ("POST https://ads.test/", 200, json!({})),
    ];
    let plan = plan("t", &recording(&entries));
    assert!(plan.contains(r#"endpoints = ["https://shop.test"]"#) && !plan.contains("/logo"), "{plan}");
}

#[test]
fn what_a_proxy_did_not_record_is_listed() {
    let entry = |method: &str, path: &str| {
        let request =
            json!({"method": method, "url": format!("http://a.test{path}"), "headersSize": 400, "bodySize": 9});
        json!({"request": request, "response": {"status": 200, "bodySize": 20, "content": {"size": 0}}})
    };
    let entries = [entry("POST", "/orders"), entry("GET", "/orders/7"), entry("GET", "/a.ttf")];
    let plan = plan("t", &json!({"log": {"entries": entries}}).to_string());
    for note in ["a body that was not recorded", "the headers of the requests", "responses lack their bodies"] {
        assert!(plan.contains(note) && !plan.contains("a.ttf"), "{note}: {plan}");
    }
}

#[test]
fn a_referer_keeps_its_query_unless_that_has_a_token() {
    let from = |query: &str| json!({"sent": format!("Referer: https://shop.test/login?{query}")});
    let plan = plan("t", &recording(&[("POST /a", 200, from("next=/")), ("POST /b", 200, from("s=4f7a9c21e05b"))]));
    assert!(plan.contains("{origin}/login?next=/\"") && plan.contains("{origin}/login\""), "{plan}");
}

#[test]
fn ids_are_found_inside_values_and_keep_their_type() {
    let answer = |json: Json| json!({"content": {"text": json.to_string()}});
    let list = json!([{"id": "66ce3f658716", "steps": [{"list_id": "66ce3f658716"}]}]);
    let body = json!({"mimeType": "application/json", "text": r#"{"roleId": 4711, "key": "user:1449164:14491640"}"#});
    let entries = [
        ("GET /me", 200, answer(json!({"userId": 1449164, "docId": "a81f2c7d93", "roleId": "4711"}))),
        ("GET /lists", 200, answer(list)),
        ("POST /doca81f2c7d93?list_id=66ce3f658716&next=%2Fa%3Fuser%3D1449164", 200, json!({"body": body})),
    ];
    let plan = plan("t", &recording(&entries));
    for expected in [
        "POST /doc{docId}?list_id={id}&next=%2Fa%3Fuser%3D{userId}",
        r#"{"roleId": {fn.add({roleId}, 0)}, "key": "user:{userId}:14491640"}"#,
        r#"id = "/0/id""#,
    ] {
        assert!(plan.contains(expected), "{expected}: {plan}");
    }
}

#[test]
fn an_origin_that_only_a_redirect_reaches_is_a_host() {
    let away = json!({"got": "Location: https://login.test/"});
    let text = recording(&[("GET /a", 302, away), ("GET https://login.test/", 200, json!({}))]);
    let options = ImportOptions { origins: vec!["shop.test".into(), "login.test".into()], ..ImportOptions::default() };
    let plan = import("t", &text, &options, &|_| None).unwrap().text;
    assert!(plan.contains("\nhosts = [\"https://login.test\"]"), "{plan}");
}

#[test]
fn an_empty_parameter_is_no_body_and_a_variable_as_a_file_name_is_listed() {
    let body = json!({"mimeType": "", "text": "", "params": [{"name": "", "value": ""}]});
    assert!(plan("t", &recording(&[("GET /a", 200, json!({"body": body}))])).ends_with("request = \"GET /a\"\n"));
    assert!(plan("t", "curl -T '{a,b}' a.test").contains("not translated: the option `--upload-file`"));
    assert!(plan("t", r#"curl a.test -F "f=@$FILE""#).contains("a variable names an upload"));
    assert!(!plan("t", r#"curl a.test -F "f=@$DIR/a.png""#).contains("approximate"));
}

#[test]
fn a_route_with_a_digit_is_no_id_and_a_setting_may_change() {
    let page = json!({"mimeType": "text/html", "text": r#"<a href="/01_board/s04_my_dashboard2/stats">"#});
    let entries = [
        ("GET /", 200, json!({"content": page, "sent": "Cookie: lang=de\nProxy-Authorization: Basic YTpi"})),
        ("GET /01_board/s04_my_dashboard2/news", 200, json!({"sent": "Cookie: lang=fr"})),
    ];
    let plan = plan("t", &recording(&entries));
    assert!(plan.contains("GET /01_board/s04_my_dashboard2/news") && !plan.contains("Proxy"), "{plan}");
    assert!(plan.contains(r#"lang_value = "de", lang_fr = "fr""#) && plan.contains("lang={lang_fr}"), "{plan}");
}

#[test]
fn a_session_in_a_path_ends_before_the_query() {
    let request = "GET /list;jsessionid=1AD4F7C2E05B?kind=&token=a?b";
    let alone = plan("t", &recording(&[(request, 200, json!({}))]));
    assert!(alone.contains("GET /list;jsessionid={env.JSESSIONID}?kind=&token={env.TOKEN}\""), "{alone}");
    let first = ("GET /", 200, json!({"got": "Set-Cookie: JSESSIONID=1AD4F7C2E05B"}));
    let taken = plan("t", &recording(&[first, (request, 200, json!({}))]));
    assert!(taken.contains("GET /list;jsessionid={JSESSIONID}?kind="), "{taken}");
}

#[test]
fn a_numeric_id_is_taken_or_listed() {
    let plan_of = |answer: &str| {
        let entries = [("GET /", 200, json!({"content": {"text": answer}})), ("GET /a?watchId=12254", 200, json!({}))];
        plan("t", &recording(&entries))
    };
    assert!(plan_of(r#"{"watchListID": "12254"}"#).contains("watchId={watchListID}"));
    assert!(plan_of("{'watchId': '12254'}").contains("watchId={watchId}"));
    assert!(plan_of("1|12254").contains("the URL has a value from an earlier response"));
    assert!(!plan_of("{'watchId': '122540'}").contains("approximate"));
}

#[test]
fn a_password_after_a_semicolon_is_replaced_as_a_whole() {
    let plan = plan("t", "curl a.test -H 'X-Db: Server=db;Password=ab1/cd2?ef'");
    assert!(plan.contains("X-Db: Server=db;Password={env.PASSWORD}\""), "{plan}");
}

#[test]
fn an_id_is_taken_from_any_format_or_listed() {
    const LISTED: &str = "has a value from an earlier response";
    // The status, type and body of a response; the target and body of the next request; a part of the plan.
    for (status, kind, answer, target, body, expected) in [
        (
            200,
            "text/xml",
            "<L><ID>1</ID><ID>1078006</ID></L>",
            "/a?ids=1078006",
            "",
            r#"{ text = "<ID>*<", match = 2 }"#,
        ),
        (200, "text/html", r#"{"id": 48151}"#, "/a/48151", "", "/a/{id}"),
        (200, "text/html", r#"<a href="/a?x=1&amp;id=7">"#, "/a?id=7", "", "/a?id={id}"),
        (200, "", r#"[{"id": "R_a"}, {"id": "R_b"}]"#, "/a", r#"{"ids": ["R_a", "R_b"]}"#, r#"["{id}", "{id_2}"]"#),
        (200, "", r#"{"code": "X7K2P9"}"#, "/a", r#"{"code": "X7K2P9"}"#, r#""{code}""#),
        (200, "", r#"{"id": "a7c9e1f3b5"}"#, "/a", "open a7c9e1f3b5", "open {id}"),
        (200, "", r#"{"day": "2026-01-02"}"#, "/a?day=2026-01-02", "", "day=2026-01-02"),
        (200, "text/html", r#"<option value="13344">"#, "/a?account=13344", "", LISTED),
        (200, "", r"a\u002Fk9Xa7Qp2Lm", "/a?b=%252Fk9Xa7Qp2Lm", "", LISTED),
        (200, "text/html", r#"<a href="/news?id=7">"#, "/a?id=7", "", "/a?id=7"),
        (200, "", r#"[{"id": 94107}]"#, "/a", r#"{"zip": 94107}"#, LISTED),
        (401, "", r#"{"mfa_token": "a7c9e1f3b5"}"#, "/a?t=a7c9e1f3b5", "", "t={mfa_token}"),
        (404, "", r#"{"id": "a7c9e1f3b5"}"#, "/a/a7c9e1f3b5", "", LISTED),
        (200, "", r#"{"token": "[REDACTED]"}"#, "/a", r#"{"secret": "[REDACTED]"}"#, "the body is redacted"),
    ] {
        let first = ("POST /", status, json!({"content": {"mimeType": kind, "text": answer}}));
        let plan = plan("t", &recording(&[first, (&format!("POST {target}"), 200, json!({"body": {"text": body}}))]));
        assert!(plan.contains(expected) && plan.contains(LISTED) == (expected == LISTED), "{plan}");
    }
}

#[test]
fn headers_give_encoded_tokens_and_next_pages_and_other_origins_are_listed() {
    let got = "Set-Cookie: XSRF=a7Bc%2Bf1Gh%2F9\nLink: </a?page=1>; rel=\"prev\", </a?after=x>; rel=\"next\"";
    expect![[r##"
        # approximate: the header `X-Proof` has a value from an earlier response, which stays as it was recorded (entry 4)
        # note: left out: what the browser, its cache or a service worker answered (entry 2)
        # note: left out: requests to https://other.example; `--origin` names the origins to import (entry 3)
        # note: the recording has requests without cookies; the plan sends those that it gets (entry 4)
        [[workload.scenario.step]]
        request = "GET /a"
        take = { next = { regex = '(?im)^link:.*<([^>]+)>; *rel="next"', in = "headers" }, XSRF = "cookie XSRF" }
        [[workload.scenario.step]]
        request = "GET {next}"
        headers = ["X-XSRF: {fn.url_decode({XSRF})}", "X-Proof: f3a91c07be5d"]
    "##]].assert_eq(&notes_and_steps(&recording(&[
        ("GET /a", 200, json!({"got": got})),
        ("POST /mocked", 200, json!({"_wasFulfilled": true})),
        ("GET https://other.example/", 200, json!({"content": {"text": "f3a91c07be5d"}})),
        ("GET /a?after=x", 200, json!({"sent": "X-XSRF: a7Bc+f1Gh/9\nX-Proof: f3a91c07be5d"})),
    ])));
}

#[test]
fn credentials_in_less_usual_places_are_found() {
    for options in [
        r#"-d '{"credentials": [{"type": "password", "value": "KEY"}]}'"#,
        r#"-d '{"secret_key": ["KEY"]}'"#,
        "-H 'X-Upstream: Basic KEY'",
        "-H \"Authorization: Key $ID:KEY\"",
        "-u KEY:X",
        "-d key=KEY",
        "-d 'password=a{b}KEY&again=a{b}KEY'",
        "--url 'h.test/?token={KEY}'",
        r#"-G --data-urlencode 'q={"password":"KEY"}'"#,
    ] {
        let plan = plan("t", &format!("curl h.test {}", options.replace("KEY", "abcdef0123456789abcdef")));
        assert!(plan.contains("set the variable") && !plan.contains("0123456789"), "{plan}");
    }
}

#[test]
fn the_secret_of_a_webhook_becomes_a_variable_and_an_id_stays() {
    let imported =
        |url: &str| plan("t", &format!("curl -d a=1 https://{}", url.replace('*', "Xq7Lm2Vb9Tn4Rk8Wz3Hc6Pd1")));
    for url in [
        "hooks.slack.com/services/T024BE7LD/B08XK2M4Q/*",
        "discord.com/api/webhooks/1234567890/*/github",
        "api.telegram.org/bot123456:*/sendMessage",
        "maker.test/trigger/order/with/key/*/json",
        "chat.test/services/*",
    ] {
        assert!(imported(url).contains("{env.WEBHOOK_SECRET}") && !imported(url).contains("Xq7"), "{}", imported(url));
    }
    for url in ["a.test/files/*/comments", "a.test/customers/cus_*", "a.test/a/6ba7b810-9dad-11d1-80b4-00c04fd430c8"] {
        assert!(!imported(url).contains("{env."), "{}", imported(url));
    }
}

#[test]
fn a_credential_changes_no_placeholder_and_no_name() {
    assert!(plan("t", "curl h.test -d 'token=abc123&b={abc123}'").contains("TOKEN right inside braces"));
    let plan = plan("t", "curl h.test/api_token -u me:api_token -H 'X-Api-Key: API_KEY' -d key2_secret=KEY2_SECRET");
    assert!(
        ["/api_token\"", ": {env.API_KEY}\"", "\"{env.KEY2_SECRET}\""].iter().all(|it| plan.contains(it)),
        "{plan}"
    );
}

#[test]
fn an_address_that_cannot_be_used_is_listed() {
    for (url, note) in [("h.test:PORT", "is no address"), ("POST h.test", "lacks `-X`"), ("h.test/[PATH]", "brackets")]
    {
        assert!(plan("t", &format!("curl {url}")).contains(note), "{url}");
    }
    assert!(plan("t", "curl 'http://[::1]:8080/a?b[]=1'").starts_with("# Imported from t.\n\n"));
}

#[test]
fn the_gaps_in_a_url_become_variables() {
    let commands =
        "curl http://<host>:8080/{user}/<user>/{{id}}?a={id} -F u={user}\ncurl 'http://<host>:8080/?q=<b>x</b>'";
    expect![[r##"
        # approximate: `{user}` is a variable in the URL, and text here (line 1)
        # set the variable URL_HOST: `<host>` of line 1
        # set the variable URL_USER: `{user}` of line 1
        # set the variable URL_ID: `{{id}}` of line 1
        [[workload.scenario.step]]
        name = "POST /{env.URL_USER}/{env.URL_USER}/{env.URL_ID}"
        request = "POST /{env.URL_USER}/{env.URL_USER}/{env.URL_ID}?a={env.URL_ID}"
        multipart = { u = "{{user}}" }
        [[workload.scenario.step]]
        name = "GET /"
        request = "GET /?q=<b>x</b>"
    "##]]
    .assert_eq(&notes_and_steps(commands));
}

#[test]
fn a_recorded_form_with_unusual_parts_stays_as_it_is() {
    for head in ["name=\"a\"; filename=b", "name=\"a\"\\r\\nContent-Transfer-Encoding: base64"] {
        let body = format!(r"--B\r\nContent-Disposition: form-data; {head}\r\n\r\nYQ==\r\n--B--\r\n");
        let plan = plan("t", &format!("curl a.test -H 'Content-Type: multipart/form-data; boundary=B' -d $'{body}'"));
        assert!(plan.contains("boundary=B") && plan.contains("--B--"), "{plan}");
    }
}

#[test]
fn a_variable_at_the_start_may_end_in_a_slash_and_one_in_broken_json_is_listed() {
    let plan = plan("t", r#"curl ${BASE}items --json '{"a": 1", "password": "b"}'"#);
    assert!([r#"["{env.BASE}"]"#, "POST /items", "no valid JSON"].iter().all(|it| plan.contains(it)), "{plan}");
}

#[test]
fn a_session_from_before_the_recording_is_listed_if_it_changes() {
    let notes_of = |cookies: [&str; 2]| {
        let entries = cookies.map(|it| ("GET /", 200, json!({"sent": format!("Cookie: zone=Europe%2FBerlin; {it}")})));
        let plan = import("t", &recording(&entries), &ImportOptions::default(), &|_| None).unwrap();
        assert!(plan.text.contains("Cookie: {env.COOKIE}; zone={zone_value}"), "{}", plan.text);
        String::from_iter(plan.notes.iter().map(|note| format!("{note}\n"))) + "--\n"
    };
    expect![[r#"
        note: the recording began with a session, which all users share; the variable COOKIE must hold the cookies sid; better record the login too (entry 1)
        --
        approximate: COOKIE is sent as at first, although these cookies changed: sid (entry 2)
        note: the recording began with a session, which all users share; the variable COOKIE must hold the cookies sid; better record the login too (entry 1)
        --
        approximate: a session appears that no step gets; the variable COOKIE must hold the cookies sid (entry 2)
        --
    "#]].assert_eq(&[["sid=1", "sid=1"], ["sid=1", "sid=2"], ["", "sid=1"]].map(notes_of).concat());
}

#[test]
fn a_stream_of_events_is_read_to_its_end_or_to_the_next_request() {
    let entry = |second: u8, ms: u64, kind: &str| json!({"startedDateTime": format!("2026-01-01T00:00:0{second}Z"), "time": ms, "content": {"mimeType": kind}});
    expect![[r##"
        # approximate: a stream of events is closed before the next step; if it ends by itself, remove its `lasts` (entry 1)
        [[workload.scenario.step]]
        request = "GET /updates"
        events = { lasts = "2s" }
        [[workload.scenario.step]]
        request = "POST /chat"
        events = {}
        think = "4s"
        [[workload.scenario.step]]
        request = "GET /a"
    "##]]
    .assert_eq(&notes_and_steps(&recording(&[
        ("GET /updates", 200, entry(0, 60_000, "text/event-stream")),
        ("POST /chat", 200, entry(2, 3000, "text/event-stream")),
        ("GET /a", 200, entry(9, 0, "")),
    ])));
}

#[test]
fn a_multipart_form_loses_its_password_also_if_it_stays_text() {
    for (header, setting) in [("Content-Transfer-Encoding: 8bit", "\nmultipart = "), ("Content-ID: 1", "\nbody = ")] {
        let body =
            format!(r#"--B\r\nContent-Disposition: form-data; name="password"\r\n{header}\r\n\r\nhunter2\r\n--B--"#);
        let plan = plan("t", &format!("curl a.test -H 'Content-Type: multipart/form-data; boundary=B' -d $'{body}'"));
        assert!(plan.contains(setting) && plan.contains("{env.PASSWORD}") && !plan.contains("hunter2"), "{plan}");
    }
}

#[test]
fn a_list_is_a_packed_body_only_in_place_of_base64() {
    for (encoding, expected) in [("utf-8", "GET /{id}"), ("base64", "lack their bodies")] {
        let list = ("GET /", 200, json!({"content": {"encoding": encoding, "text": r#"["48151"]"#}}));
        let plan = plan("t", &recording(&[list, ("GET /48151", 200, json!({}))]));
        assert!(plan.contains(expected), "{plan}");
    }
}
