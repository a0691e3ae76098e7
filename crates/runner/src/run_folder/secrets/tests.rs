//! Tests which stored plans count as having secrets.

use super::{has_secrets, may_learn_secrets};

#[test]
fn settings_bring_secrets_however_they_are_spelled() {
    for plan in [
        "system.start = 'serve {env.KEY}'",
        r#"system.start = "serve \u007Bsecret.root}""#,
        "system.args = ['--key', '{tls.key}']",
        "client.headers = ['Token: {init.token}']",
        "workload.setup = [{ form = { '{env.FIELD}' = 1 } }]",
        "system.files.'a.conf'.template='/etc/a.conf'",
        "security = { access = { create = 'add-user' } }",
    ] {
        assert!(has_secrets(plan), "{plan}");
    }
}

#[test]
fn scenarios_and_the_output_of_init_bring_secrets_later() {
    for plan in ["workload.kind = 'scenario'", "[[workload.scenario]]", "client.headers = ['Token: {init.token}']"] {
        assert!(may_learn_secrets(plan), "{plan}");
    }
}

#[test]
fn comments_and_names_bring_no_secrets() {
    for plan in [
        "# no {env.KEY}, {init.token} or scenario",
        "name = 'worst-scenario'",
        "system.start = '/home/scenarios/serve {port}'",
        "system.start = 'echo [security.access]'",
        "system.env.page_template = \"/index.html\"",
    ] {
        assert!(!has_secrets(plan), "{plan}");
        assert!(!may_learn_secrets(plan), "{plan}");
    }
}

#[test]
fn a_damaged_plan_may_have_secrets() {
    assert!(has_secrets("[system"));
    assert!(may_learn_secrets("[system"));
}
