use std::path::Path;

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};

use super::*;

fn quoted(secret: &str, text: &str) -> String {
    let mut secrets = Secrets::default();
    secrets.add_with_items(secret, "*");
    SecretSearch::QUOTED_TEXT.redact(&secrets.index, text)
}

#[test]
fn secrets_are_found_in_every_spelling_and_short_ones_spare_other_words() {
    let mut secrets = Secrets::default();
    for value in ["p&ss \"wörd\"", "test", "test-and-more", "1"] {
        secrets.add(value, "*");
    }
    assert_eq!(secrets.redact("a=p%26ss%20%22w%C3%B6rd%22&b=p%26ss+%22w%C3%B6rd%22"), "a=*&b=*");
    assert_eq!(secrets.redact(r#"{"a":"p&ss \"wörd\""} <b>p&amp;ss &quot;wörd&quot;"#), r#"{"a":"*"} <b>*"#);
    assert_eq!(secrets.redact("latest: test, test-and, xtest-and-morex, 1"), "latest: *, *-and, x*x, 1");
    assert_eq!(secrets.redact("cut off: `p&ss \"w...`"), "cut off: `*...`");
}

#[test]
fn names_of_credentials_are_known() {
    for name in ["Authorization", "X-API-Key", "Set-Cookie", "accessToken", "Password (new)", "user_pw"] {
        assert!(is_secret_name(name), "{name}");
    }
    for name in ["Accept", "Idempotency-Key", "author", "shipping", "passenger", "email"] {
        assert!(!is_secret_name(name), "{name}");
    }
}

#[test]
fn a_variable_is_a_secret_by_its_name_and_its_value() {
    let redacted = |assignment: &str| {
        let (name, value) = assignment.split_once('=').expect("a variable");
        let mut secrets = Secrets::default();
        secrets.add_variable(name, value, "start = 'inventory-service'");
        secrets.redact(value)
    };
    for secret in [
        "DB_PASSWORD=hunter2",
        "PGPASSWORD=correct-horse-battery",
        "SECRET_KEY_BASE=0f3a9c1e77b2",
        "AWS_SECRET_ACCESS_KEY=/Zq81xK4vB7+x",
        "REDISCLI_AUTH=Zq81xK4vB7",
        "STRIPE_KEY=sk_live_Zq81xK4vB7",
    ] {
        assert_eq!(redacted(secret), REDACTED, "{secret}");
    }
    assert_eq!(redacted("DATABASE_URL=postgres://shop:Zq81xK4vB7@db/shop"), "postgres://shop:[redacted]@db/shop");
    assert_eq!(redacted("DSN=host=db password=Zq81xK4vB7"), "host=db password=[redacted]");
    for public in [
        "PWD=/home/ann/shop",
        "SSH_AUTH_SOCK=/tmp/ssh-Zq81xK4vB7/agent.12",
        "TOKENIZERS_PARALLELISM=false",
        "TOKENIZER=bert-base-uncased",
        "DESKTOP_SESSION=ubuntu-wayland",
        "AUTH=scram-sha-256",
        "TOKEN_URL=http://127.0.0.1:8080/oauth/token",
        "SESSION_MAX_AGE=86400000ms",
        "API_TOKEN=1",
        "POSTGRES_PASSWORD=postgres",
        "DATABASE_URL=postgres://postgres:postgres@db",
        "DB_PASSWORD=inventory-service",
        "GITHUB_SHA=0f3a9c1e77b20f3a9c1e77b2",
    ] {
        assert!(public.ends_with(&format!("={}", redacted(public))), "{public}");
    }
}

#[test]
fn a_random_word_of_a_variable_is_a_secret_unless_a_report_needs_it() {
    const COMMIT: &str = "0f3a9c1e77b25d48e6a1c3f09b7d2e5a8c4f6b10";
    let spelled = |text: &str| text.replace('*', "Xq7Lm2Vb9Tn4Rk8Wz3Hc6Pd1").replace('#', COMMIT);
    let redacted = |assignments: &str| {
        let pairs = assignments.lines().filter_map(|line| line.split_once('='));
        let variables = Vec::from_iter(pairs.map(|(name, value)| (name.to_string(), spelled(value))));
        let mut secrets = Secrets::default();
        secrets.add_variables(&variables, "");
        secrets.redact(&spelled(assignments))
    };
    // `*` and `#` stand for random words.
    for secret in [
        "SLACK_WEBHOOK_URL=https://hooks.slack.com/services/T024BE7LD/B08XK2M4Q/*",
        "BUILD_HOOK=https://api.test/build_hooks/#",
        "SENTRY_DSN=https://#@o1.ingest.sentry.io/7",
        "OTEL_EXPORTER_OTLP_HEADERS=x-team=*,x-scope=Shop%20*",
        "GH_PAT=#",
        "CHAT_PATH=/web-hooks/*",
        "BOT=123456:*",
        "WALLET_SEED=#",
        "API_HASH=*",
        "DB_HOST=mysql://*@db",
        "settings.file=a: 1, b: *",
        "A=-Xmx1g -Dchat=* -Dhome=/tmp",
    ] {
        assert_eq!(redacted(secret), secret.replace(['*', '#'], REDACTED));
    }
    assert_eq!(redacted("A=wJa7rXUt/K7MDz9NG/bPxRf3CY+kq=="), "A=[redacted]==");
    for public in [
        "GITHUB_SHA=#\nARTIFACT=https://files.test/#/a.zip",
        "CI_COMMIT_BEFORE=#",
        "BUILD_SOURCEVERSION=#",
        "APP=registry.test/shop@sha256:##",
        "APP=registry.test/shop:main-#",
        "FLAGS=--commit=#",
        "PATH=/nix/store/*-python/bin:/usr/bin",
        "WORKSPACE=/tmp/*\nJOB=*",
        "BUS=unix:path=/tmp/dbus-*",
        "CACHE_DIR=build/*",
        "HOSTNAME=shop-7d9f8b6c5d-x2k4j",
        "DB=ep-#.eu.example.com:5432",
        "API=https://#.example.com/v1",
        "SEED=0x9e3779b97f4a7c15",
        "STARTED=1767225600008000000",
        "JAVA_OPTS=-XX:+HeapDumpOnOutOfMemoryError -XX:MaxRAMPercentage=75",
    ] {
        assert_eq!(redacted(public), spelled(public));
    }
}

#[test]
fn only_the_long_words_and_the_escapes_of_a_log_are_searched() {
    let mut secrets = Secrets::default();
    secrets.add("Xq7Lm2Vb9Tn4Rk8Wz3Hc6Pd1", "*");
    secrets.add("a space,a\"quote", "*");
    let line = r#"{"level": "info", "msg": "request completed", "id": "0f3a9c1e77b25d48", "url": "/?q=caf%C3%A9&a=1"}"#;
    let candidates = secrets.index.candidates(line.as_bytes()).into_iter().map(|span| &line[span]);
    assert_eq!(Vec::from_iter(candidates), ["0f3a9c1e77b25d48", "caf%C3%A9&a"]);
}

#[test]
fn a_secret_is_found_each_time_and_if_all_its_bytes_are_escaped() {
    let secret = "Xq7Lm2Vb9Tn4";
    let escapes: [fn(u8) -> String; 4] = [
        |byte| format!("%{byte:02X}"),
        |byte| format!("\\x{byte:02x}"),
        |byte| format!("&#{byte};"),
        |byte| format!("{byte:02X}"),
    ];
    for escape in escapes {
        let spelling = String::from_iter(secret.bytes().map(escape));
        assert_eq!(quoted(secret, &format!("a: {spelling}, b: {spelling}")), "a: *, b: *");
    }
}

#[test]
fn fields_with_secret_names_are_redacted_in_a_response() {
    // `@` stands for the secret.
    for response in [
        r#"{"refresh_token": "@", "token_type": "bearer", "expires_in": 3600, "total_tokens": 1234}"#,
        r#"{"error": "{\"clientSecret\":\"@\"}"}"#,
        r#"{"tokens": {"access": "@", "kind": "opaque"}, "api_keys": ["@", "@"], "id": "0f3a9c1e77b2"}"#,
        r#"{"password": "must have 8 characters", "token": "expired", "session": "@"#,
        "Location: /done?id_token=@&state=7",
        "<login><user>é</user><password>@</password></login>",
        r#"<input name="csrf_token" value="@"><input name="order" value="0f3a9c1e77b2">"#,
    ] {
        assert_eq!(redact_response(&response.replace('@', "rt-Zq81xK4vB7")), response.replace('@', REDACTED));
    }
    assert_eq!(redact_response(r#"{"refresh": "eyJhbGc.eyJzdWI.c2ln"}"#), r#"{"refresh": "[redacted]"}"#);
}

#[test]
fn pseudonyms_are_equal_where_values_are() {
    assert_eq!(pseudonym("k", "a"), pseudonym("k", "a"));
    assert_ne!(pseudonym("k", "a"), pseudonym("k", "b"));
    assert_ne!(pseudonym("k", "a"), pseudonym("other", "a"));
}

#[test]
fn it_does_not_matter_which_characters_a_program_escapes() {
    for spelling in [
        r"s\u00fc\u00DF/4 <2>\ud83d\ude00",
        r"süß\/4 \u003c2\u003e😀",
        r"s\xc3\xbc\303\237/4 <2>\U0001f600",
        r"s\u{fc}ß/4\ <2>\u{1f600}",
        "s%c3%bc%C3%9F/4+%3C2%3E😀",
        "s&uuml;&#223;&#x2F;4 &lt;2&gt;😀",
        r"s%C3%BCß\/4 &lt;2>😀",
    ] {
        assert_eq!(quoted("süß/4 <2>😀", &format!("50% & \\x é{spelling}é")), "50% & \\x é*é", "{spelling}");
    }
}

#[test]
fn a_secret_is_found_under_any_three_encodings_at_any_alignment() {
    let encodings: [fn(&str) -> String; 7] = [
        str::to_string,
        |text| Escape::Url.apply(text),
        |text| Escape::JsonString.apply(text),
        |text| Escape::Xml.apply(text),
        |text| STANDARD.encode(text),
        |text| URL_SAFE_NO_PAD.encode(text),
        |text| hex::encode(text),
    ];
    // It looks encoded itself.
    let secret = r#"a%41\n&lt;"ü???>>>~~~ and a tail beyond the head"#;
    for choice in 0..7 * 7 * 7 {
        let layers = [choice % 7, choice / 7 % 7, choice / 49];
        for prefix in ["", "u", "us"] {
            let text = layers.iter().fold(format!("{prefix}{secret}"), |text, layer| encodings[*layer](&text));
            let left = quoted(secret, &format!("/{prefix}{text}"));
            // Each layer of hexadecimal digits doubles the prefix.
            let doublings = layers.iter().filter(|layer| **layer == 6).count();
            assert!(left.contains('*') && left.len() < 22 << doublings, "{layers:?}: {left}");
        }
    }
    assert_eq!(quoted("test", &STANDARD.encode("me:test")), "bWU6*==");
}

#[test]
fn each_item_of_a_list_is_a_secret() {
    for list in [
        r#"["first-k3y", ["second-k3y"]]"#,
        "first-k3y, second-k3y",
        r#"{"a": "first-k3y", "pw": ["second-k3y"], "b": "then"}"#,
    ] {
        assert_eq!(quoted(list, "second-k3y then first-k3y"), "[redacted] then [redacted]", "{list}");
    }
    assert_eq!(quoted("redis://shop:p%40ssw0rd@db", "shop p@ssw0rd"), "shop [redacted]");
}

#[test]
fn similar_text_and_earlier_replacements_stay() {
    let url = "postgres://a-rather-long-name-of-a-host/one";
    for (secret, text) in [(url, "postgres is starting..."), (url, &url.replace("one", "two")), ("redacted", REDACTED)]
    {
        assert_eq!(quoted(secret, text), text);
    }
    assert_eq!(quoted(url, &format!("at {}…", &url[..30])), "at *…");
}

#[test]
fn files_keep_their_structure_whatever_the_secrets_are() {
    for token in ["valid", "text", "1234", "span", "linearizable", "c0ffee42", "k3y\"<end>\\"] {
        register_token(token);
    }
    let check = |name: &str, content: &str, expected: &str| {
        assert_eq!(String::from_utf8_lossy(&redact_file(Path::new(name), content.as_bytes())), expected);
    };
    let own = r#""verdict": "valid", "model": "linearizable", "n": 1234, "digest": "c0ffee42""#;
    let json = format!(r#"{{{own}, "text": [{{"a": 1}}, "valid"], "new": {{"c0ffee42": "a k3y\"<end>\\"}}}}"#);
    let redacted = format!(r#"{{{own}, "text": [{{"a": 1}}, "[redacted]"], "new": {{"[redacted]": "a [redacted]"}}}}"#);
    check("a.json", &json, &redacted);
    assert_eq!(redact_output(&json), redacted);
    assert_eq!(redact_output("valid: 1234 with c0ffee42"), "valid: 1234 with [redacted]");
    check(
        "a.html",
        r#"<span class="valid" title="c0ffee42">k3y&quot;&lt;end&gt;\</span>"#,
        r#"<span class="valid" title="[redacted]">[redacted]</span>"#,
    );
    let script = r#"<script type="application/json">["\u003c/script> c0ffee42"]</script>"#;
    check("a.html", script, &script.replace("c0ffee42", REDACTED));
    check("a.log", "pin 1234\r\n", "pin [redacted]\r\n");
    check("plan.toml", "name = 'c0ffee42'", "name = 'c0ffee42'");
    check("digest", "c0ffee42", "c0ffee42");
}

#[test]
fn keys_and_card_numbers_in_a_query_are_secret() {
    for (name, value) in
        [("key", "AIzaSyD4x9QmT2vLp"), ("X-Amz-Signature", "9f86d081884c7d65"), ("n", "4242 4242 4242 4242")]
    {
        assert!(is_secret_parameter(name, value), "{name}");
    }
    for (name, value) in [("key", "user7"), ("idempotency_key", "9f86d081884c7d65"), ("n", "4242424242424241")] {
        assert!(!is_secret_parameter(name, value), "{name}");
    }
    assert!(is_card_number("3782-822463-10005") && !is_card_number("1767225600008"), "a time is no card");
}
