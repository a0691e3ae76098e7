//! Tests which stored plans count as having secrets, and where their `.env` files are looked for.

use super::{dotenv_places, has_secrets, may_learn_secrets, stored_settings};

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

#[test]
fn env_files_are_looked_for_beside_the_plan_and_its_programs() {
    let root = tempfile::tempdir().unwrap();
    let [plan, program] = ["tests/plan.toml", "my shop/app.py"].map(|file| root.path().join(file));
    for file in [&plan, &program] {
        std::fs::create_dir(file.parent().unwrap()).unwrap();
        std::fs::write(file, "").unwrap();
    }
    let settings = stored_settings(&format!("system.start = \"/bin/sh '{}'\"", program.display())).unwrap();
    let places = Vec::from_iter(dotenv_places(plan.to_str().unwrap(), &settings).into_iter().filter(|it| it.is_dir()));
    assert_eq!(places, [root.path().join("my shop"), root.path().join("tests"), ".".into()]);
}
