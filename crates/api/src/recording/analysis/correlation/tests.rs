use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use regex::Regex;
use serde_json::json;

use super::*;
use crate::engine::file::recording::RecordingFile;
use crate::engine::file::template::FORM;
use crate::recording::analysis::request::RecordedRequest;
use crate::recording::analysis::second_user::own_values;
use crate::recording::analysis::source::Recording;

/// Each response is its path, then as recorded and as replayed; `HEADER: VALUE` if it begins with a capital.
/// The request is `PATH BODY`.
#[track_caller]
fn check(responses: &[[&str; 3]], request: &str, expected: &str) {
    let (target, body) = request.split_once(' ').unwrap_or((request, ""));
    let content_type = if body.starts_with("--") { "multipart/form-data; boundary=b" } else { FORM };
    let headers = vec![("Content-Type".into(), content_type.into())];
    let request = RecordedRequest { method: "POST".into(), target: target.into(), headers, body: body.into() };
    let mut values = LiveValues::new(Arc::new(request.values().into_iter().map(|(_, text)| text).collect()));
    let response = |text: &str| {
        if text.starts_with(char::is_uppercase) {
            ApiResponse::from_parts(302, text.into(), String::new())
        } else {
            ApiResponse::from_parts(200, String::new(), text.into())
        }
    };
    for [path, recorded, live] in responses {
        let mut step = RecordedStep { response: response(recorded), ..RecordedStep::default() };
        step.request.target = path.to_string();
        values.learn(0, &step, &response(live));
    }
    let sent = request
        .with_values(&mut |context, text| Some(values.get(&RecordedStep::default(), context, text)?.1.text.clone()));
    assert_eq!(format!("{} {}", sent.target, String::from_utf8_lossy(&sent.body)).trim_end(), expected);
}

#[test]
fn a_hidden_token_is_replaced_in_forms_and_uploads() {
    let page =
        ["/", r#"<input type="hidden" name="t" value="aB1/cD2+eF3">"#, "<input value='xY7+zz/Q99' name=t type=hidden>"];
    check(&[page], "/pay t=aB1%2FcD2%2BeF3&note=a+b", "/pay t=xY7%2Bzz%2FQ99&note=a+b");
    let upload = |token| {
        let head = "\r\nContent-Disposition: form-data; name=";
        format!("/up --b{head}\"t\"\r\n\r\n{token}\r\n--b{head}\"f\"; filename=\"f\"\r\n\r\naB1/cD2+eF3\r\n--b--")
    };
    check(&[page], &upload("aB1/cD2+eF3"), &upload("xY7+zz/Q99"));
}

#[test]
fn tokens_come_from_scripts_links_and_cookies() {
    check(
        &[["/", r#"<script>a={"n":"1f2e3d4c5b"}"#, r#"<p>hi<script>a={"n":"9a8b7c6d5e"}"#]],
        "/x k=1f2e3d4c5b",
        "/x k=9a8b7c6d5e",
    );
    check(
        &[["/", "<a href='/d?id=4&amp;k=1f2e3d4c'>x", "<a href='/d?id=6&amp;k=9a8b7c6d'>x"]],
        "/d?id=4&k=1f2e3d4c",
        "/d?id=6&k=9a8b7c6d",
    );
    check(
        &[["/", "Set-Cookie: x=a1b2c3d4%3D; Path=/", "Set-Cookie: x=e5f6g7h8%3D"]],
        r#"/x {"t":"a1b2c3d4="}"#,
        r#"/x {"t":"e5f6g7h8="}"#,
    );
}

#[test]
fn a_small_id_is_replaced_only_for_its_kind_of_object() {
    let responses = [["/goods", r#"[{"id":1}]"#, r#"[{"id":1}]"#], ["/orders", r#"{"id":1}"#, r#"{"id":2}"#]];
    check(
        &responses,
        r#"/orders/1.json {"good_id":1,"order":1,"quantity":1}"#,
        r#"/orders/2.json {"good_id":1,"order":2,"quantity":1}"#,
    );
    check(&[["/buy", "Location: /orders/1", "Location: /orders/2"]], "/orders/1/add/1 n=1", "/orders/2/add/1 n=1");
    check(
        &responses,
        r#"/graphql {"query":"mutation { pay(orderId: 1, n: 1) }"}"#,
        r#"/graphql {"query":"mutation { pay(orderId: 2, n: 1) }"}"#,
    );
}

#[test]
fn lists_are_aligned_by_their_content() {
    let lists = [
        "/",
        r#"[{"id":"aaaa1111","n":"x"},{"id":"bbbb2222","n":"y"}]"#,
        r#"[{"id":"dddd4444","n":"y"},{"id":"cccc3333","n":"x"}]"#,
    ];
    check(&[lists], "/tasks/aaaa1111", "/tasks/cccc3333");
    let pages = [
        "/",
        "<a href='/t/aaaa1111'>x</a><a href='/t/bbbb2222'>y</a>",
        "<a href='/t/dddd4444'>y</a><a href='/t/cccc3333'>x</a>",
    ];
    check(&[pages], "/t/aaaa1111", "/t/cccc3333");
}

#[test]
fn the_key_in_a_global_id_is_replaced() {
    let [old, new] = ["Task:aaaa1111", "Task:cccc3333"].map(|id| format!(r#"{{"id":"{}"}}"#, BASE64.encode(id)));
    check(&[["/", &old, &new]], "/tasks/aaaa1111", "/tasks/cccc3333");
}

#[test]
fn a_token_that_the_client_encodes_is_replaced() {
    let [old, new] =
        ["ann:3:aaaa1111", "ann:3:cccc3333"].map(|it| format!(r#"/x {{"as":"Session {}"}}"#, BASE64.encode(it)));
    check(&[["/", "<string>aaaa1111</string>", "<string>cccc3333</string>"]], &old, &new);
}

#[test]
fn the_id_of_an_account_is_not_that_of_a_product() {
    check(
        &[["/users", r#"{"id":1}"#, r#"{"id":2}"#]],
        "/buy product_id=1&customer_id=1",
        "/buy product_id=1&customer_id=2",
    );
}

#[test]
fn other_content_is_no_replacement() {
    check(
        &[["/", r#"{"status":"finished"}"#, r#"{"status":"cancelled"}"#]],
        "/x status=finished",
        "/x status=finished",
    );
}

/// A walk signs up as `seller`, gets this response, and sends the request `PATH BODY`. Returns that request as
/// `capacity --har` and as `explore --har` send it for another user, with `*` for each value that they replace.
fn sent_by_both_tools(response: &str, request: &str) -> [String; 2] {
    let (path, body) = request.split_once(' ').unwrap();
    let entry = |path: &str, body: &str, response: &str| {
        let body = json!({"mimeType": "application/json", "text": body});
        let request = json!({"method": "POST", "url": format!("http://shop{path}"), "postData": body});
        let content = json!({"mimeType": "application/json", "text": response});
        json!({"request": request, "response": {"status": 200, "content": content}})
    };
    let sign_up = entry("/signup", r#"{"username":"seller","password":"correct-horse-7"}"#, response);
    let har = json!({"log": {"entries": [sign_up, entry(path, body, "{}")]}}).to_string();

    let visit = import::RecordedVisit::read(&har, "shop", &mut |_| None).unwrap();
    let changes = visit.learn(&mut |visits| Ok::<_, ()>(vec![None; visits.len()])).unwrap().unwrap();
    let workload = visit.workload(&changes).workload;
    let last =
        |key: &str| workload.lines().rev().find_map(|line| line.strip_prefix(key)).unwrap().trim_matches(['"', '\'']);
    let template = format!("{} {}", last("request = \"POST "), last("body = "));
    let of_capacity = Regex::new(r"\{\w+\}").unwrap().replace_all(&template, "*").into_owned();

    let recording = Recording::from_exchanges(vec![import::read_traffic(&har, &mut |_| None).unwrap().exchanges]);
    let mut file = RecordingFile::default();
    file.step_mut(0).renames.push("username".into());
    let mut values = LiveValues::new(recording.values.clone());
    own_values(&recording, &file).iter().for_each(|value| values.set_typed(value));
    let live = Regex::new(r#""([,}])"#).unwrap().replace_all(response, "9\"$1").into_owned();
    values.learn(0, &recording.steps[0], &ApiResponse::from_parts(200, String::new(), live));
    let step = &recording.steps[1];
    let sent = step.request.with_values(&mut |context, text| values.get(step, context, text).map(|_| "MARK".into()));
    [of_capacity, format!("{} {}", sent.target, String::from_utf8_lossy(&sent.body)).replace("MARK", "*")]
}

#[test]
fn capacity_and_explore_replace_the_same_values() {
    let examples = [
        ("{}", r#"/users/seller {"role":"seller"}"#, r#"/users/* {"role":"seller"}"#),
        ("{}", r#"/mail {"text":"best seller","to":"seller"}"#, r#"/mail {"text":"best seller","to":"*"}"#),
        (r#"{"key":"1f2e3d4c"}"#, r#"/x/1f2e3d4c {"k":"1f2e3d4c"}"#, r#"/x/* {"k":"*"}"#),
        (r#"{"code":"kgDOIudGfA"}"#, r#"/x/kgDOIudGfA {}"#, "/x/* {}"),
        (r#"{"token":"qwertzuiop"}"#, r#"/confirm/qwertzuiop {}"#, "/confirm/* {}"),
        (r#"{"cart_uuid":"c7"}"#, r#"/pay {"cart_uuid":"c7","size":"c7"}"#, r#"/pay {"cart_uuid":"*","size":"c7"}"#),
    ];
    for (response, request, expected) in examples {
        assert_eq!(sent_by_both_tools(response, request), [expected; 2]);
    }
}
