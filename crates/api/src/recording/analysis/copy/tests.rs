//! Which secrets a copy needs from the environment, and that it has none of them.

use super::*;
use crate::engine::file::recording::StepRole;

const TOKEN: &str = "9f8Ee7d6Xc5b4a3Q21zz";

/// Each step is `METHOD TARGET | HEADER OR BODY | RESPONSE`. Its `renames` are `email` if it goes to `/join`, and
/// it needs each earlier step but `/skipped`.
fn recorded(steps: &[&str]) -> (RecordedFiles, RecordingFile) {
    let mut exchanges = Vec::new();
    let mut learnt = RecordingFile::default();
    for (index, step) in steps.iter().enumerate() {
        let step = step.replace("TOKEN", TOKEN);
        let [request, sent, received] = Vec::from_iter(step.split('|').map(str::trim))[..] else { panic!("{step}") };
        let (method, target) = request.split_once(' ').unwrap();
        let mut exchange = RecordedExchange {
            method: method.into(),
            origin: "http://shop".into(),
            target: target.into(),
            status: 200,
            ..RecordedExchange::default()
        };
        exchange.headers.push(("Content-Type".into(), "application/x-www-form-urlencoded".into()));
        match sent.split_once(": ") {
            Some(("Cookie", cookie)) => {
                exchange.cookies.extend(cookie.split_once('=').map(|(a, b)| (a.into(), b.into())))
            }
            Some((name, value)) => exchange.headers.push((name.into(), value.into())),
            None => exchange.body = sent.into(),
        }
        let side = if received.starts_with("Set-Cookie") { &mut exchange.response_head } else { &mut exchange.content };
        *side = received.into();
        exchanges.push(exchange);
        let needs = Vec::from_iter((0..index).filter(|earlier| learnt.step(*earlier).role != StepRole::Page));
        let step = learnt.step_mut(index);
        step.needs = needs;
        step.role = if target == "/skipped" { StepRole::Page } else { StepRole::Setup };
        step.renames.extend((target == "/join").then(|| "email".into()));
    }
    (RecordedFiles { files: vec![exchanges], left_out: BTreeSet::new() }, learnt)
}

fn saved(steps: &[&str]) -> String {
    let (files, learnt) = recorded(steps);
    RecordingCopy::new(files, &learnt).to_text()
}

fn restored(steps: &[&str]) -> Recording {
    let original = || Recording::from_files(recorded(steps).0).ok();
    let files = RecordingCopy::parse(&saved(steps)).unwrap().restore(&|_| None, &original).unwrap();
    Recording::from_files(files).unwrap()
}

#[track_caller]
fn check(steps: &[&str], variables: &[&str]) {
    let text = saved(steps);
    for secret in [TOKEN, "horse", "hunter", "4711", "YW5uOmh1bnRlcjI"] {
        assert!(!text.contains(secret), "`{secret}` is in {text}");
    }
    let copy = RecordingCopy::parse(&text).unwrap();
    assert_eq!(Vec::from_iter(copy.variables.iter().map(|it| &it.name)), variables);
}

#[test]
fn a_password_is_needed_only_for_an_account_that_was_there_before() {
    let join = "POST /join | email=ann@a.test&password=Correct-horse-7 |";
    check(&[join, "POST /login | email=ann@a.test&password=Correct-horse-7 |"], &[]);
    check(&[join, "POST /login | email=boss@a.test&password=Correct-horse-7 |"], &["RECORDED_PASSWORD"]);
    check(&[join, "POST /change | old_password=Correct-horse-7&new_password=hunter2 |"], &[]);
    check(
        &["POST /join | email=a@a.test |", "POST /set | pw=hunter2 |", "POST /login | email=a@a.test&pw=hunter2 |"],
        &[],
    );
    check(&[r#"POST /login | {"user":"ann","password":"hunter2"} | {"echo":"hunter2"}"#], &["RECORDED_PASSWORD"]);
    check(&["POST /unlock | pwd=hunter2 |"], &["RECORDED_PWD"]);
    check(&["GET / | Authorization: Basic YW5uOmh1bnRlcjI= |"], &["RECORDED_PASSWORD"]);
    check(&["POST /rpc | <login><password>hunter2</password></login> |"], &["RECORDED_PASSWORD"]);
}

#[test]
fn a_token_is_needed_only_if_the_application_does_not_issue_it() {
    let with_token = "GET /me | Authorization: Bearer TOKEN |";
    check(&[r#"POST /guest | | {"jwt":"TOKEN"}"#, with_token], &[]);
    check(&[r#"POST /guest | | {"refresh_token":"TOKEN"}"#], &[]);
    check(&["GET / | | Set-Cookie: PHPSESSID=TOKEN", "GET /me | Cookie: PHPSESSID=TOKEN |"], &[]);
    check(&["GET /mail | | <a href='/confirm/TOKEN'>", "GET /confirm/TOKEN | |"], &[]);
    check(&["GET /mail | | <a href='/reset?token=TOKEN'>"], &[]);
    check(&["POST /buy | X-CSRF-Token: TOKEN |"], &[]);
    check(&["POST /revoke | token_type_hint=refresh_token |"], &[]);
    check(&[with_token], &["RECORDED_TOKEN"]);
    check(&[r#"GET /skipped | | {"api_key":"TOKEN"}"#, "GET /me | X-Api-Key: TOKEN |"], &["RECORDED_API_KEY"]);
    check(&["GET /map?key=TOKEN | |", r#"POST /pay | {"pin":4711} |"#], &["RECORDED_KEY", "RECORDED_PIN"]);
    check(&["GET /me | Cookie: session=TOKEN |"], &["RECORDED_SESSION"]);
}

#[test]
fn needed_secrets_come_back_as_they_were_sent() {
    let steps = [
        "POST /login?key=TOKEN | user=admin&password=a%26b%20c |",
        r#"POST /admin | {"password":"admin","pin":4711} |"#,
        "GET / | Authorization: Basic YW5uOmh1bnRlcjI= |",
        "POST /rpc | <login><password>hunter2</password></login> |",
    ];
    let requests = |recording: Recording| Vec::from_iter(recording.steps.into_iter().map(|step| step.request));
    assert_eq!(requests(restored(&steps)), requests(Recording::from_files(recorded(&steps).0).unwrap()));
}

#[test]
fn an_issued_token_keeps_its_encodings() {
    let steps = ["GET / | | Set-Cookie: XSRF=TOKEN%2BTOKEN1%3D", "POST /buy | X-XSRF-Token: TOKEN+TOKEN1= |"];
    let steps = restored(&steps).steps;
    let (_, cookie) = steps[0].response.cookies().next().unwrap();
    assert!(cookie.contains("%2B") && !cookie.contains(TOKEN), "{cookie}");
    assert_eq!(steps[1].request.header("x-xsrf-token"), Some(&*import::values::percent_decoded(cookie)));
}

#[test]
fn a_missing_variable_is_named_with_its_place() {
    let copy = RecordingCopy::parse(&saved(&["POST /login | user=ann&password=hunter2 |"])).unwrap();
    let error = copy.restore(&|_| Some(String::new()), &|| None).err().unwrap();
    assert!(error.ends_with("RECORDED_PASSWORD: `password` of step 1 POST /login"), "{error}");
}

#[test]
fn a_recorded_page_has_no_placeholder_of_a_plan() {
    let steps = ["GET / | | {env.HOME} \\{current_dir}"];
    assert_eq!(plan::template::placeholders(&saved(&steps)).count(), 0);
    assert_eq!(restored(&steps).steps[0].response.text, "{env.HOME} \\{current_dir}");
}

#[test]
fn only_the_random_words_that_the_visit_has_sent_stay_in_an_outgoing_call() {
    const SECRETS: [&str; 4] = ["Xq7Lm2Vb9Tn4Rk8W", "0f3a9c1e77b25d48", "Gh5Jk8Lq2Wn7Rt4Y", "Zq81xK4vB7mP3c"];
    let [hook, key, link, shown] = SECRETS;
    let (mut files, learnt) = recorded(&[&format!("POST /buy | cart=TOKEN | <a href='https://pay.test/r/{shown}'>")]);
    files.files[0].push(RecordedExchange {
        method: "POST".into(),
        origin: "https://pay.test".into(),
        target: format!("/services/{hook}"),
        body: format!(r#"{{"routing_key":"{key}","cart":"{TOKEN}"}}"#).into(),
        content: format!(r#"{{"url":"https:\/\/pay.test\/{link}","r":"{}"}}"#, import::values::masked(shown)),
        is_foreign: true,
        is_outgoing: true,
        ..RecordedExchange::default()
    });
    let text = RecordingCopy::new(files, &learnt).to_text();
    assert!(SECRETS.iter().all(|secret| !text.contains(secret)), "{text}");
    assert_eq!(text.matches(TOKEN).count(), 2, "{text}");
}
