//! What JMeter's elements become.

use expect_test::expect;

use crate::tests::{element, sampler};
use crate::{ImportOptions, import};

/// The notes that list a difference, and the plan from `[load]` on, with a line for each table.
fn translated(groups: &[String], properties: &[(&str, &str)]) -> String {
    translated_plan(&element("TestPlan", &[], &groups.concat()), properties)
}

fn translated_plan(test_plan: &str, properties: &[(&str, &str)]) -> String {
    let text = format!("<jmeterTestPlan><hashTree>{test_plan}</hashTree></jmeterTestPlan>");
    let properties = properties.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect();
    let options = ImportOptions { properties, ..ImportOptions::default() };
    let plan = match import("t", &text, &options, &|_| Some("id,First name".into())) {
        Ok(plan) => plan,
        Err(error) => return error.help,
    };
    let notes = plan.notes.iter().filter(|note| note.kind != crate::NoteKind::Info).map(|note| format!("{note}\n"));
    let tables =
        plan.text.split("\n\n").skip_while(|table| !table.starts_with("[load]") && !table.starts_with("[phases]"));
    notes.chain(tables.map(|table| table.trim().replace('\n', " ").replace("workload.", "") + "\n")).collect()
}

/// The same for one thread group, without its load.
fn steps(children: &[String]) -> String {
    let plan = translated(&[group(&[("ThreadGroup.num_threads", "2")], &children.concat())], &[]);
    plan.split_inclusive('\n').filter(|line| !line.starts_with("[load]") && !line.starts_with("[phases]")).collect()
}

/// A thread group with three loops.
fn group(properties: &[(&str, &str)], children: &str) -> String {
    let loops = r#"<elementProp name="ThreadGroup.main_controller"><intProp name="LoopController.loops">3</intProp></elementProp>"#;
    with_xml(&element("ThreadGroup", properties, children), loops)
}

/// Adds a structured property to an element.
fn with_xml(element: &str, xml: &str) -> String {
    element.replacen('>', &format!(">{xml}"), 1)
}

fn variables(values: &[(&str, &str)]) -> String {
    let argument = |(name, value): &(&str, &str)| {
        format!(
            r#"<elementProp><stringProp name="Argument.name">{name}</stringProp><stringProp name="Argument.value">{value}</stringProp></elementProp>"#
        )
    };
    let arguments = String::from_iter(values.iter().map(argument));
    with_xml(
        &element("Arguments", &[], ""),
        &format!(r#"<collectionProp name="Arguments.arguments">{arguments}</collectionProp>"#),
    )
}

fn json_extractor(name: &str, path: &str, number: &str) -> String {
    let properties = [
        ("JSONPostProcessor.referenceNames", name),
        ("JSONPostProcessor.jsonPathExprs", path),
        ("JSONPostProcessor.match_numbers", number),
    ];
    element("JSONPostProcessor", &properties, "")
}

fn regex_extractor(name: &str, pattern: &str, source: &str) -> String {
    let properties =
        [("refname", name), ("regex", pattern), ("template", "$1$"), ("match_number", "1"), ("useHeaders", source)];
    let properties = properties.map(|(key, value)| (format!("RegexExtractor.{key}"), value));
    element("RegexExtractor", &properties.each_ref().map(|(key, value)| (&**key, *value)), "")
}

fn csv(names: &str, sharing: &str) -> String {
    element("CSVDataSet", &[("filename", "rows.csv"), ("variableNames", names), ("shareMode", sharing)], "")
}

#[test]
fn variables_stay_and_are_text_until_they_have_a_value() {
    let extractors = [
        json_extractor("cursor", "$..next", "1"),
        json_extractor("ids", "$.a[*]", "-1"),
        regex_extractor("名", "(a)(b)", ""),
    ];
    expect![[r#"
        not translated: `${ids_ALL}`, which JMeter may set, is text (line 9)
        approximate: the URL has a character for which JMeter fails the sample; the plan sends it (line 9)
        [workload] kind = "scenario" allow_remote = [] take_on_error = true escape = false vars = { cursor = "start", my_ = "${{名}}", left_brace = "{" }
        [[setup]] set = { run = "{uuid}" }
        [[scenario]] cookies = false on_error = "continue" keep_values = true
        [[scenario.step]] request = "GET /a/{cursor}/{my_}/x/{run}" take.cursor = { json = "/**/next", default = "" } take.ids_list = { json = "/a/*", match = "all", default = "" } take.my_ = { regex = "(a)(b)", optional = true } take.g2 = { regex = "(a)(b)", group = 2, default = "${名_g2}" }
        [[scenario.step]] request = "GET /b/{fn.item({ids_list}, 2)}/{fn.count({ids_list})}/{g2}/${{ids_ALL}}/${{x}}/{left_brace}{cursor}}"
    "#]].assert_eq(&steps(&[
        variables(&[("cursor", "start"), ("run", "${__UUID}"), ("字", "x")]),
        sampler("/a/${cursor}/${名}/${字}/${run}", &extractors.concat()),
        sampler(r"/b/${ids_2}/${ids_matchNr}/${名_g2}/${ids_ALL}/\${x}/{${cursor}}", ""),
    ]));
}

#[test]
fn data_sets_share_their_position_or_are_listed() {
    let once = element("OnceOnlyController", &[], &(csv("login", "shareMode.group") + &sampler("/in/${login}", "")));
    let elements =
        [csv("", ""), once, sampler("/${First name}/${a}/${b}", &(csv("a", "shareMode.thread") + &csv("b", "")))];
    expect![[r#"
        approximate: CSVDataSet: it reads the file from the start; in JMeter, it takes turns with another data set (line 4)
        [workload] kind = "scenario" allow_remote = [] escape = false
        [data.rows] file = "rows.csv" order = "in-turn" columns = ["b"] verbatim = true
        [data.rows-2] file = "rows.csv" order = "per-user" columns = ["a"] verbatim = true
        [data.rows-3] file = "rows.csv" order = "in-turn" columns = ["id", "First name"] verbatim = true skip_header = true
        [data.rows-4] file = "rows.csv" order = "in-turn" columns = ["login"] verbatim = true
        [[scenario]] cookies = false on_error = "continue"
        [[scenario.step]] name = "keep the rows" once = true set = { rows_4_row = "{rows-4.login}" }
        [[scenario.step]] exactly_once = true
        [[scenario.step.step]] request = "GET /in/{rows-4.login}"
        [[scenario.step]] request = "GET /{rows-3.First name}/{rows-2.a}/{rows.b}"
    "#]].assert_eq(&steps(&elements));
}

#[test]
fn controllers_count_their_passes() {
    let counter = [
        ("CounterConfig.name", "n"),
        ("CounterConfig.start", "10"),
        ("CounterConfig.incr", "5"),
        ("CounterConfig.per_user", "true"),
    ];
    let share = [("ThroughputController.style", "1"), ("ThroughputController.percentThroughput", "30")];
    let inner =
        element("CounterConfig", &counter, "") + &element("OnceOnlyController", &[], &sampler("/first/${n}", ""));
    let script = r#"${__jexl3("${n}" != "" &amp;&amp; ${n} > 1)}"#;
    expect![[r#"
        not translated: WhileController: its steps run once in each iteration, in order (line 12)
        [workload] kind = "scenario" allow_remote = [] escape = false vars = { visits_of_line_5 = 0, n = "${{n}}" }
        [[scenario]] cookies = false on_error = "continue" keep_values = true
        [[scenario.step]] repeat = "2..4" set.visits_of_line_5 = "{fn.add({visits_of_line_5}, 1)}" set.n = "{fn.add({fn.mul({visits_of_line_5}, 5)}, 5)}"
        [[scenario.step.step]] if = "{loop} == 1"
        [[scenario.step.step.step]] request = "GET /first/{n}"
        [[scenario.step]] if = "{fn.mod({fn.add({fn.mul({iteration.all}, 30)}, 49)}, 100)} < 30"
        [[scenario.step.step]] request = "GET /share"
        [[scenario.step]] if = ['{n} != ""', "{n} > 1"]
        [[scenario.step.step]] request = "GET /if"
        [[scenario.step]] request = "GET /while"
    "#]].assert_eq(&steps(&[
        element("LoopController", &[("LoopController.loops", "${__Random(2,4)}")], &inner),
        element("ThroughputController", &share, &sampler("/share", "")),
        element("IfController", &[("IfController.condition", script)], &sampler("/if", "")),
        element("WhileController", &[("WhileController.condition", "${n} == 1")], &sampler("/while", "")),
    ]));
}

#[test]
fn timers_keep_their_distribution_and_their_pace() {
    let gaussian = element("GaussianRandomTimer", &[("ConstantTimer.delay", "300"), ("RandomTimer.range", "100")], "");
    let throughput = element("ConstantThroughputTimer", &[("throughput", "30.0"), ("calcMode", "2")], "");
    expect![[r#"
        [workload] kind = "scenario" allow_remote = [] escape = false
        [[scenario]] cookies = false on_error = "continue"
        [[scenario.step]] pacing = "2s" share_pacing = "load" think = "300ms" deviation = "100ms"
        [[scenario.step]] request = "GET /a"
        [[scenario.step]] pacing = "2s" share_pacing = "load" request = "GET /b"
    "#]]
    .assert_eq(&steps(&[throughput, sampler("/a", &gaussian), sampler("/b", "")]));
}

#[test]
fn assertions_see_the_values_of_their_own_sampler() {
    let json = |path, more: &[(&str, &str)]| element("JSONPathAssertion", &[&[("JSON_PATH", path)], more].concat(), "");
    let equals = |value| [("JSONVALIDATION", "true"), ("ISREGEX", "false"), ("EXPECTED_VALUE", value)];
    let size = [
        ("Assertion.test_field", "SizeAssertion.response_data"),
        ("SizeAssertion.size", "9"),
        ("SizeAssertion.operator", "3"),
    ];
    let children = [
        json("$.kind", &equals("\"tea\"")),
        json("$.kind", &equals("${kind}")),
        json("$.id", &[("JSONVALIDATION", "true"), ("EXPECTED_VALUE", r"\d+")]),
        json("$.error", &[("INVERT", "true")]),
        json(".name", &[]),
        element("SizeAssertion", &size, ""),
        json_extractor("kind", "kind", ""),
        regex_extractor("code", "(.+)", "code"),
    ];
    expect![[r#"
        [workload] kind = "scenario" allow_remote = [] take_on_error = true escape = false
        [[scenario]] cookies = false on_error = "continue" keep_values = true
        [[scenario.step]] request = "GET /a" take = { kind = { json = "/kind", default = "" }, code = "status" } check = [   { includes = { "/kind" = "tea" }, json_regex = { "/id" = '^(?:\d+)$' }, absent = "/error", present = "/**/name", min_size = 10 },   { includes = { "/kind" = "{taken.kind}" } }, ]
        [[scenario.step]] request = "GET /{kind}"
    "#]].assert_eq(&steps(&[sampler("/a", &children.concat()), sampler("/${kind}", "")]));
}

#[test]
fn functions_become_those_of_the_plan() {
    let calls = [
        "${__time(yyyy-MM-dd'T'HH:mm,t)}",
        "${__timeShift(dd.MM.yy,,P-2D,,)}",
        r"${__RandomString(4,a\,b)}",
        "${__intSum(${__threadNum},2,sum)}",
        "${__digest(SHA-256,${sum},salt,true,)}",
        "${__base64Encode(a:b)}${__counter(TRUE)}",
        "${__time(G)}${__intSum(a)}",
    ];
    expect![[r#"
        not translated: the function `__time`; the plan has its call as text (line 10)
        not translated: the function `__intSum`; the plan has its call as text (line 10)
        approximate: the URL has a character for which JMeter fails the sample; the plan sends it (line 10)
        [workload] kind = "scenario" allow_remote = [] escape = false vars = { visits_of_line_9 = 0 }
        [[scenario]] cookies = false on_error = "continue" keep_values = true
        [[scenario.step]] set = { t = "{fn.date(%Y-%m-%dT%H:%M)}" } request = "GET /{t}"
        [[scenario.step]] request = "GET /{fn.date(%d.%m.%y, 2d ago)}"
        [[scenario.step]] request = 'GET /{fn.random_text(4, "a,b")}'
        [[scenario.step]] set = { sum = "{fn.add({fn.add({user}, 1)}, 2)}" } request = "GET /{sum}"
        [[scenario.step]] request = "GET /{fn.upper({fn.hash(sha256, {sum}salt)})}"
        [[scenario.step]] set = { visits_of_line_9 = "{fn.add({visits_of_line_9}, 1)}" } request = "GET /YTpi{visits_of_line_9}"
        [[scenario.step]] request = "GET /${__time(G)}${__intSum(a)}"
    "#]].assert_eq(&steps(&calls.map(|call| sampler(&format!("/{call}"), ""))));
}

#[test]
fn each_thread_group_has_its_own_load() {
    let scheduled = [
        ("ThreadGroup.num_threads", "${__P(session,4)}"),
        ("ThreadGroup.ramp_time", "8"),
        ("ThreadGroup.scheduler", "true"),
        ("ThreadGroup.duration", "60"),
        ("ThreadGroup.delay", "5"),
    ];
    let stepping = [
        ("ThreadGroup.num_threads", "4"),
        ("Start users count", "2"),
        ("Start users period", "10"),
        ("flighttime", "20"),
    ];
    let groups = [
        group(&scheduled, &sampler("/a", "")),
        element("SteppingThreadGroup", &stepping, &sampler("/${__threadNum}", "")),
        element("UltimateThreadGroup", &[], &sampler("/c", "")),
    ];
    expect![[r#"
        [phases] warmup = "0s" load = "66s"
        [workload] kind = "scenario" allow_remote = [] escape = false
        [[scenario]] name = "scenario 1" load = { profile = "closed", stages = [{ users = 4, over = "8s" }], iterations = 3 } start = "5s" lasts = "1m" cookies = false on_error = "continue"
        [[scenario.step]] request = "GET /a"
        [[scenario]] name = "scenario 2" load.profile = "closed" load.stages = [   { users = 2, over = "0s" },   { users = 2, over = "10s" },   { users = 4, over = "0s" },   { users = 4, over = "20s" }, ] lasts = "30s" cookies = false on_error = "continue"
        [[scenario.step]] request = "GET /{fn.add({user}, -3)}"
        [[scenario]] name = "scenario 3" load.profile = "closed" load.stages = [   { users = 2, over = "2s" },   { users = 2, over = "8s" },   { users = 5, over = "0s" },   { users = 5, over = "5s" },   { users = 2, over = "0s" },   { users = 2, over = "47s" },   { users = 0, over = "4s" }, ] lasts = "66s" cookies = false on_error = "continue"
        [[scenario.step]] request = "GET /c"
    "#]].assert_eq(&translated(&groups, &[("threads_schedule", "spawn(2,0s,2s,1m,4s) spawn(3,10s,0s,5s,0s)")]));
}

#[test]
fn cookie_managers_have_a_scope_and_a_policy() {
    let manager = |policy| element("CookieManager", &[("CookieManager.policy", policy)], "");
    expect![[r#"
        [workload] kind = "scenario" allow_remote = [] escape = false
        [[scenario]] cookies = false on_error = "continue"
        [[scenario.step]] request = "GET /a"
    "#]]
    .assert_eq(&steps(&[manager("ignoreCookies"), sampler("/a", "")]));
    expect![[r#"
        approximate: CookieManager: all requests of the thread group share its cookies (line 5)
        [workload] kind = "scenario" allow_remote = [] escape = false
        [[scenario]] keep_cookies = true on_error = "continue"
        [[scenario.step]] request = "GET /a"
        [[scenario.step]] request = "GET /b"
    "#]]
    .assert_eq(&steps(&[sampler("/a", &manager("standard")), sampler("/b", "")]));
}

#[test]
fn a_file_may_be_chosen_by_a_row() {
    let upload = |path: &str| {
        let file = format!(
            r#"<elementProp><stringProp name="File.path">{path}</stringProp><stringProp name="File.paramname">f</stringProp></elementProp>"#
        );
        let files = format!(
            r#"<elementProp name="HTTPsampler.Files"><collectionProp name="HTTPFileArgs.files">{file}</collectionProp></elementProp>"#
        );
        with_xml(&sampler("/a", ""), &format!(r#"<stringProp name="HTTPSampler.method">POST</stringProp>{files}"#))
    };
    expect![[r#"
        not translated: an upload whose file is chosen by more than a row of data (line 6)
        [workload] kind = "scenario" allow_remote = [] escape = false
        [data.rows] file = "rows.csv" order = "in-turn" columns = ["id"] verbatim = true
        [[scenario]] cookies = false on_error = "continue"
        [[scenario.step]] request = "POST /a" multipart = { f = { file = "pictures/{rows.id}.png" } }
        [[scenario.step]] name = "POST /a (2)" request = "POST /a" headers = ["Content-Type: application/x-www-form-urlencoded"]
    "#]].assert_eq(&steps(&[csv("id", ""), upload("pictures/${id}.png"), upload("${__UUID}")]));
}

fn response_assertion(field: &str, kind: &str, patterns: &[&str], more: &[(&str, &str)]) -> String {
    let patterns = String::from_iter(patterns.iter().map(|it| format!("<stringProp>{it}</stringProp>")));
    let properties = [&[("Assertion.test_field", field), ("Assertion.test_type", kind)], more].concat();
    let patterns = format!(r#"<collectionProp name="Asserion.test_strings">{patterns}</collectionProp>"#);
    with_xml(&element("ResponseAssertion", &properties, ""), &patterns)
}

#[test]
fn response_assertions_accept_what_jmeter_accepts() {
    let body = |patterns| response_assertion("Assertion.response_data", "2", patterns, &[]);
    let status =
        response_assertion("Assertion.response_code", "8", &["${code}"], &[("Assertion.assume_success", "true")]);
    expect![[r#"
        not translated: ResponseAssertion: it tests neither the status, the headers nor the body of the response (line 16)
        [workload] kind = "scenario" allow_remote = [] escape = false
        [[scenario]] cookies = false on_error = "continue"
        [[scenario.step]] request = "GET /cleared" redirects = true check = { status = 404, text = "after" }
        [[scenario.step]] request = "GET /pattern" check = { regex = "a|b" }
        [[scenario.step]] request = "GET /any" check = { regex = ".*", min_size = 1 }
        [[scenario.step]] request = "GET /misspelt" check = { min_size = 1 }
        [[scenario.step]] request = "GET /url"
    "#]].assert_eq(&steps(&[
        variables(&[("code", "404"), ("either", "a|b")]),
        sampler("/cleared", &(body(&["before"]) + &status + &body(&["after"]))),
        sampler("/pattern", &body(&["${either}"])),
        sampler("/any", &body(&[".*"])),
        sampler("/misspelt", &body(&["a"]).replace("Asserion", "Assertion")),
        sampler("/url", &response_assertion("", "2", &["a"], &[])),
    ]));
}

#[test]
fn requests_are_built_as_jmeter_builds_them() {
    let with_fields = |sampler: &str, names: &[&str]| {
        let fields = variables(&Vec::from_iter(names.iter().map(|name| (*name, "1"))));
        let fields = fields.split("Arguments>").nth(1).unwrap().trim_end_matches("</");
        with_xml(sampler, &format!(r#"<elementProp name="HTTPsampler.Arguments">{fields}</elementProp>"#))
    };
    let request = |path, method, children| {
        element("HTTPSamplerProxy", &[("HTTPSampler.path", path), ("HTTPSampler.method", method)], children)
    };
    let defaults = [
        ("HTTPSampler.domain", "shop.test"),
        ("HTTPSampler.port", "81"),
        ("HTTPSampler.method", "POST"),
        ("HTTPSampler.use_keepalive", "true"),
        ("HTTPSampler.follow_redirects", "true"),
    ];
    let host = r#"<collectionProp name="HeaderManager.headers"><elementProp><stringProp name="Header.name">Host</stringProp><stringProp name="Header.value">a.test</stringProp></elementProp></collectionProp>"#;
    let host = with_xml(&element("HeaderManager", &[], ""), host);
    let file = r#"<elementProp name="HTTPsampler.Files"><collectionProp name="HTTPFileArgs.files"><elementProp><stringProp name="File.path">a.txt</stringProp></elementProp></collectionProp></elementProp>"#;
    expect![[r#"
        approximate: HTTPSamplerProxy: its file is sent; JMeter sends only its parameters or body (line 12)
        [workload] kind = "scenario" allow_remote = [] escape = false
        [[scenario]] cookies = false on_error = "continue"
        [[scenario.step]] request = "GET /whole"
        [[scenario.step]] name = "GET /query" request = "GET /query?a=1"
        [[scenario.step]] request = "POST /form" form = { a = "1" }
        [[scenario.step]] request = "GET /app" headers = ["Host: a.test:81"]
        [[scenario.step]] request = "GET /padded%20"
        [[scenario.step]] request = "POST /file" body_file = "a.txt"
    "#]]
    .assert_eq(&steps(&[
        element("ConfigTestElement", &defaults, ""),
        variables(&[("none", "")]),
        with_fields(&request("http://shop.test:81/whole", "GET", ""), &["a"]),
        with_fields(&request("/query", "GET", ""), &["${none}", "a"]),
        with_fields(&request("/form", "", ""), &["${none}", "${unknown}", "a"]),
        request("/app#/login", "GET", &host),
        request("/padded ", "GET", ""),
        with_xml(&with_fields(&request("/file", "", ""), &[""]), file),
    ]));
}

#[test]
fn a_loop_that_does_not_continue_runs_once() {
    let properties = [("LoopController.loops", "2"), ("LoopController.continue_forever", "false")];
    let children = csv("id", "Current thread") + &element("LoopController", &properties, &sampler("/${id}", ""));
    expect![[r#"
        [workload] kind = "scenario" allow_remote = [] escape = false
        [data.rows] file = "rows.csv" order = "per-user" columns = ["id"] verbatim = true
        [[scenario]] cookies = false on_error = "continue"
        [[scenario.step]] repeat = 2 exactly_once = true
        [[scenario.step.step]] request = "GET /{rows.id}"
    "#]]
    .assert_eq(&steps(&[children]));
}

#[test]
fn a_single_iteration_has_fewer_differences() {
    let properties = [
        ("ThreadGroup.num_threads", "2"),
        ("ThreadGroup.ramp_time", "4"),
        ("ThreadGroup.on_sample_error", "stopthread"),
    ];
    let children = with_xml(&csv("id", "shareMode.thread"), r#"<boolProp name="recycle">false</boolProp>"#)
        + &element("ConstantThroughputTimer", &[("throughput", "60"), ("calcMode", "2")], "")
        + &sampler("/${id}", "");
    let notes = |group: String| {
        let plan = translated(&[group], &[]);
        String::from_iter(plan.split_inclusive('\n').filter(|line| !line.starts_with('[')))
    };
    assert_eq!(notes(element("ThreadGroup", &properties, &children)), "");
    expect![[r#"
        approximate: ThreadGroup: an error ends the iteration, not the thread or the test (line 3)
        approximate: CSVDataSet: the rows are used again at the end of the file; limit `load.count` (line 4)
    "#]]
    .assert_eq(&notes(group(&properties, &children)));
    let longer = children.replace("shareMode.thread", "shareMode.all") + &sampler("/b", "");
    expect![[r#"
        approximate: CSVDataSet: the rows are used again at the end of the file; limit `load.count` (line 4)
    "#]]
    .assert_eq(&notes(element("ThreadGroup", &properties, &longer)));
}

#[test]
fn thread_groups_wait_for_those_that_jmeter_runs_before_them() {
    let two_users = [("ThreadGroup.num_threads", "2")];
    let groups = ["PostThreadGroup", "ThreadGroup", "ThreadGroup", "SetupThreadGroup"]
        .map(|kind| element(kind, &two_users, &sampler("/", "")).replacen('>', &format!(r#" testname="{kind}">"#), 1));
    let waits = |is_serial| {
        let test_plan = element("TestPlan", &[("TestPlan.serialize_threadgroups", is_serial)], &groups.concat());
        let plan = translated_plan(&test_plan, &[])
            .replace(r#"load = { profile = "closed", processes = 2, iterations = 1 } "#, "");
        String::from_iter(plan.split_inclusive('\n').filter(|line| !line.starts_with("[[scenario.step")))
    };
    expect![[r#"
        [phases] warmup = "0s" load = "4320m"
        [workload] kind = "scenario" allow_remote = [] escape = false
        [[scenario]] name = "SetupThreadGroup" lasts = "24h" cookies = false on_error = "continue"
        [[scenario]] name = "ThreadGroup" after = "SetupThreadGroup" lasts = "24h" cookies = false on_error = "continue"
        [[scenario]] name = "ThreadGroup (2)" after = "SetupThreadGroup" lasts = "24h" cookies = false on_error = "continue"
        [[scenario]] name = "PostThreadGroup" after = ["SetupThreadGroup", "ThreadGroup", "ThreadGroup (2)"] lasts = "24h" cookies = false on_error = "continue"
    "#]].assert_eq(&waits("false"));
    expect![[r#"
        [phases] warmup = "0s" load = "5760m"
        [workload] kind = "scenario" allow_remote = [] escape = false
        [[scenario]] name = "SetupThreadGroup" lasts = "24h" cookies = false on_error = "continue"
        [[scenario]] name = "ThreadGroup" after = "SetupThreadGroup" lasts = "24h" cookies = false on_error = "continue"
        [[scenario]] name = "ThreadGroup (2)" after = "ThreadGroup" lasts = "24h" cookies = false on_error = "continue"
        [[scenario]] name = "PostThreadGroup" after = "ThreadGroup (2)" lasts = "24h" cookies = false on_error = "continue"
    "#]].assert_eq(&waits("true"));
}

#[test]
fn a_data_set_in_a_loop_gives_a_row_for_each_pass() {
    let looped = element("LoopController", &[("LoopController.loops", "2")], &(csv("id", "") + &sampler("/${id}", "")));
    expect![[r#"
        [workload] kind = "scenario" allow_remote = [] escape = false
        [data.rows] file = "rows.csv" order = "in-turn" columns = ["id"] verbatim = true
        [[scenario]] cookies = false on_error = "continue" keep_values = true
        [[scenario.step]] repeat = 2 next_row = "rows"
        [[scenario.step.step]] request = "GET /{rows.id}"
        [[scenario.step]] request = "GET /{last.ok}"
    "#]]
    .assert_eq(&steps(&[looped, sampler("/${JMeterThread.last_sample_ok}", "")]));
}

#[test]
fn the_end_of_a_data_file_ends_the_load_or_is_listed() {
    let import_with = |stops: &str, rows: &str| {
        let properties = [("filename", "rows.csv"), ("recycle", "false"), ("stopThread", stops)];
        let children = element("CSVDataSet", &properties, "") + &sampler("/${id}", "");
        let text = format!("<jmeterTestPlan><hashTree>{}</hashTree></jmeterTestPlan>", group(&[], &children));
        let plan = import("t", &text, &ImportOptions::default(), &|_| Some(format!("id\n{rows}"))).unwrap();
        let is_listed = plan.notes.iter().any(|note| note.kind != crate::NoteKind::Info);
        (plan.text.contains("\ncount = 2\n"), is_listed)
    };
    assert_eq!(import_with("true", "1\n2\n"), (true, false));
    assert_eq!(import_with("false", "1\n2\n"), (false, true));
    assert_eq!(import_with("false", "1\n2\n3\n"), (false, false));
    assert_eq!(import_with("true", "1\n\n2\n3\n"), (false, true), "JMeter stops at the empty line");
}

#[test]
fn each_user_has_its_own_parameters() {
    let list = |name: &str, items: &str| format!(r#"<collectionProp name="{name}">{items}</collectionProp>"#);
    let users = ["ann", "ben"].map(|name| list("1", &format!("<stringProp>{name}</stringProp>"))).concat();
    let lists =
        list("UserParameters.names", "<stringProp>who</stringProp>") + &list("UserParameters.thread_values", &users);
    expect![[r#"
        [workload] kind = "scenario" allow_remote = [] escape = false vars = { who_of_line_4 = ["ann", "ben"] }
        [[scenario]] cookies = false on_error = "continue" keep_values = true
        [[scenario.step]] set = { who = "{fn.item({who_of_line_4}, {fn.add({fn.mod({user}, 2)}, 1)})}" } request = "GET /{who}"
    "#]].assert_eq(&steps(&[with_xml(&element("UserParameters", &[], ""), &lists), sampler("/${who}", "")]));
}

#[test]
fn a_module_runs_the_last_controller_of_its_name() {
    let fragment =
        |path| element("TestFragmentController", &[], &sampler(path, "")).replacen('>', r#" testname="a">"#, 1);
    let path = format!(
        r#"<collectionProp name="ModuleController.node_path">{}</collectionProp>"#,
        "<stringProp>a</stringProp>".repeat(3)
    );
    let module = with_xml(&element("ModuleController", &[], ""), &path);
    let plan = translated(&[fragment("/first"), fragment("/last"), group(&[], &module)], &[]);
    assert!(plan.contains("GET /last") && !plan.contains("/first"), "{plan}");
}

#[test]
fn a_data_file_of_another_machine_is_found_by_the_end_of_its_path() {
    let data = element("CSVDataSet", &[("filename", r"C:\tests\data\rows.csv")], "");
    let text = format!("<jmeterTestPlan><hashTree>{data}{}</hashTree></jmeterTestPlan>", sampler("/${id}", ""));
    let first_line = |file: &str| (file == "../data/rows.csv").then(|| "id".to_string());
    let plan = import("t", &text, &ImportOptions::default(), &first_line).unwrap().text;
    assert!(plan.contains(r#"file = "../data/rows.csv""#) && plan.contains("GET /{rows.id}"), "{plan}");
}

#[test]
fn of_two_elements_that_set_a_variable_the_upper_wins() {
    let random = |max| element("RandomVariableConfig", &[("variableName", "n"), ("maximumValue", max)], "");
    let plan = steps(&[random("5"), random("9"), sampler("/${n}", "")]);
    assert!(plan.contains("{random 0..5}") && !plan.contains("0..9"), "{plan}");
}

#[test]
fn a_property_is_trimmed_and_a_path_has_no_empty_segments() {
    let plan = steps(&[sampler("//a/${__P(b, c )}///d?e=//f", "")]);
    assert!(plan.contains("GET /a/c/d?e=//f"), "{plan}");
}

#[test]
fn a_group_beside_the_test_plan_runs_too() {
    let [first, second] = ["/first", "/second"].map(|path| group(&[], &sampler(path, "")));
    let plan = translated_plan(&(element("TestPlan", &[], &first) + &second), &[]);
    assert!(plan.contains("GET /first") && plan.contains("GET /second"), "{plan}");
}

#[test]
fn each_random_choice_has_its_own_list() {
    let plan = steps(&[sampler("/${__chooseRandom(a,b,x)}/${__chooseRandom(c,d,e,)}/${x}", "")]);
    assert!(plan.contains(r#"["a", "b"]"#) && plan.contains(r#"["c", "d", "e"]"#), "{plan}");
    assert!(plan.contains("{random 1..3})}/{x}") && !plan.contains("not translated"), "{plan}");
}

#[test]
fn a_function_may_store_into_the_variable_that_it_defines() {
    let plan = steps(&[variables(&[("id", "n${__Random(1,9,id)}")]), sampler("/${id}", "")]);
    assert!(plan.contains(r#"set = { id = "n{random 1..9}" }"#), "{plan}");
}

#[test]
fn a_file_on_one_line_gives_the_same_plan() {
    let delay = element("ConstantTimer", &[("ConstantTimer.delay", "1.5")], "");
    let counting = [sampler("/a/${__counter(TRUE,)}", &delay), sampler("/b/${__counter(TRUE,)}", "")].concat();
    let groups = [group(&[], &counting), group(&[], &sampler("/c", ""))];
    let [spread, one_line] = [groups.concat(), groups.concat().replace('\n', "")].map(|it| translated(&[it], &[]));
    assert!(spread.contains("a delay with a decimal point as 0 (line 5)"), "{spread}");
    assert_eq!(spread.replace("(line 5)", "(line 2)"), one_line);
}

#[test]
fn a_value_at_the_start_of_a_path_may_have_its_own_slash() {
    let get =
        |path| element("HTTPSamplerProxy", &[("HTTPSampler.domain", "shop.test"), ("HTTPSampler.path", path)], "");
    let first = sampler("/", &regex_extractor("link", "href=(.+)", ""));
    let plan = steps(&[csv("page", ""), first, get("${link}?a=1"), get("${link}/b"), get("${page}/c")]);
    for request in ["GET {link}?a=1", "GET /{link}/b", "GET {rows.page}/c"] {
        assert!(plan.contains(request), "{request}: {plan}");
    }
}

fn headers(name: &str, value: &str) -> String {
    let header = format!(
        r#"<stringProp name="Header.name">{name}</stringProp><stringProp name="Header.value">{value}</stringProp>"#
    );
    let list =
        format!(r#"<collectionProp name="HeaderManager.headers"><elementProp>{header}</elementProp></collectionProp>"#);
    with_xml(&element("HeaderManager", &[], ""), &list)
}

#[test]
fn what_jmeter_would_send_differently_is_listed() {
    let binary = r#"<elementProp name="HTTPsampler.Arguments"><collectionProp name="Arguments.arguments"><elementProp><stringProp name="Argument.value">&#x1f;&#x0;&#xa;</stringProp></elementProp></collectionProp></elementProp>"#;
    let once = element("OnceOnlyController", &[], &sampler("/b", ""));
    for (children, note) in [
        (element("CookieManager", &[], "") + &sampler("/", &headers("Cookie", "sid=1")), "JMeter drops it"),
        (sampler("/", &headers(":path", "/")), "the header `:path`"),
        (sampler("/a?b=c|d", ""), "JMeter fails the sample"),
        (sampler("/100%", ""), "JMeter fails the sample"),
        (sampler("/", &headers("X", "${__time(yy)")), "without its `}`"),
        (with_xml(&sampler("/", ""), binary), "a binary body"),
        (element("InterleaveControl", &[], &(sampler("/a", "") + &once)), "the turns differ"),
    ] {
        let plan = steps(&[children]);
        assert!(plan.contains(note), "{plan}");
    }
    assert!(steps(&[sampler("/a b?c[]=%20", &headers("Cookie", "sid=1"))]).starts_with("[workload]"));
}

#[test]
fn an_error_that_starts_the_next_loop_skips_the_pause() {
    let once = element("OnceOnlyController", &[], &sampler("/login", ""));
    let children =
        once + &sampler("/a", "") + &sampler("/b", &element("ConstantTimer", &[("ConstantTimer.delay", "1000")], ""));
    expect![[r#"
        approximate: ThreadGroup: steps that run once are not tried again after an error (line 3)
        [load] profile = "closed" processes = 1 iterations = 3
        [phases] warmup = "0s" load = "24h"
        [workload] kind = "scenario" allow_remote = [] escape = false
        [[scenario]] cookies = false on_failed_check = "end"
        [[scenario.step]] exactly_once = true
        [[scenario.step.step]] request = "GET /login"
        [[scenario.step]] request = "GET /a"
        [[scenario.step]] think = "1s"
        [[scenario.step]] request = "GET /b"
    "#]]
    .assert_eq(&translated(&[group(&[("ThreadGroup.on_sample_error", "startnextloop")], &children)], &[]));
}

#[test]
fn number_formats_simple_xpaths_and_fixed_switches_are_translated() {
    let number = [
        ("variableName", "n"),
        ("minimumValue", "1234567890123456781"),
        ("maximumValue", "1234567890123456789"),
        ("outputFormat", "user_000"),
    ];
    let xpath = [
        ("XPathExtractor.refname", "x"),
        ("XPathExtractor.xpathQuery", "//form/input[@name='a.b']/@value"),
        ("XPathExtractor.tolerant", "true"),
    ];
    let css =
        [("HtmlExtractor.refname", "c"), ("HtmlExtractor.expr", "p[id=a.b]"), ("HtmlExtractor.match_number", "1")];
    expect![[r#"
        [workload] kind = "scenario" allow_remote = [] take_on_error = true escape = false
        [[scenario]] cookies = false on_error = "continue" keep_values = true
        [[scenario.step]] set = { n = "user_{fn.pad({random 1234567890123456781..1234567890123456789}, 3)}" }
        [[scenario.step]] request = "GET /{n}" take.x = { css = 'form > input[name="a.b"]', attribute = "value", default = "" } take.x_list = { css = 'form > input[name="a.b"]', attribute = "value", match = "all", default = "" } take.c = { css = 'p[id="a.b"]', optional = true }
        [[scenario.step]] request = "GET /{x}"
    "#]].assert_eq(&steps(&[
        element("RandomVariableConfig", &number, ""),
        sampler("/${n}", &(element("XPathExtractor", &xpath, "") + &element("HtmlExtractor", &css, ""))),
        element(
            "SwitchController",
            &[("SwitchController.value", "1")],
            &(sampler("/never", "") + &sampler("/${x}", "")),
        ),
    ]));
}

#[test]
fn a_server_from_a_data_set_is_that_of_its_first_row() {
    let plan_of = |properties: &[(&str, &str)], rows: &str| {
        let children = csv("a,b", "") + &element("HTTPSamplerProxy", properties, "");
        let text = format!("<jmeterTestPlan><hashTree>{}</hashTree></jmeterTestPlan>", group(&[], &children));
        let plan = import("t", &text, &ImportOptions::default(), &|_| Some(rows.into())).unwrap();
        let request = plan.text.lines().find(|line| line.starts_with("request")).unwrap();
        format!("{} {request} {:?}\n", plan.origins[0], plan.notes[0].kind)
    };
    let domain = [("HTTPSampler.domain", "${a}"), ("HTTPSampler.path", "/${b}")];
    let plans = [
        plan_of(&domain, "h.test,1\nh.test,2\n"),
        plan_of(&domain, "h.test,1\nother.test,2\n"),
        plan_of(&[("HTTPSampler.path", "${a}/${b}")], "https://h.test,1\n"),
        plan_of(&[("HTTPSampler.path", "${a}")], "https://h.test/1\nhttps://h.test/2\n"),
    ];
    expect![[r#"
        http://h.test request = "GET /{rows.b}" Info
        http://h.test request = "GET /{rows.b}" Approximate
        https://h.test request = "GET /{rows.b}" Info
        https://h.test request = "GET {rows.a}" Approximate
    "#]]
    .assert_eq(&plans.concat());
}

#[test]
fn a_group_that_uses_no_column_still_takes_rows() {
    let plan = translated(&[csv("id", ""), group(&[], &sampler("/a", "")), group(&[], &sampler("/${id}", ""))], &[]);
    assert_eq!(plan.matches("next_row = \"rows\"").count(), 1, "{plan}");
}

#[test]
fn basic_auth_has_its_domain_and_variables_may_be_numbered_from_zero() {
    let entry = [("url", "http://shop.test/priv"), ("username", "${__V(user_${__Random(0,1)})}"), ("domain", "corp")];
    let entry =
        entry.map(|(name, value)| format!(r#"<stringProp name="Authorization.{name}">{value}</stringProp>"#)).concat();
    let list =
        format!(r#"<collectionProp name="AuthManager.auth_list"><elementProp>{entry}</elementProp></collectionProp>"#);
    expect![[r#"
        [workload] kind = "scenario" allow_remote = [] escape = false vars = { area = "priv", user_from_0 = ["ann", "bob"] }
        [[scenario]] cookies = false on_error = "continue"
        [[scenario.step]] request = "GET /{area}/a" headers = ["Connection: close"] basic_auth = { user = 'CORP\{fn.item({user_from_0}, {fn.add({random 0..1}, 1)})}', password = "" } redirects = false
    "#]].assert_eq(&steps(&[
        variables(&[("user_0", "ann"), ("user_1", "bob"), ("area", "priv")]),
        with_xml(&element("AuthManager", &[], ""), &list),
        element("HTTPSamplerProxy", &[("HTTPSampler.domain", "shop.test"), ("HTTPSampler.path", "/${area}/a")], ""),
    ]));
}

#[test]
fn the_plan_names_each_assertion_that_it_lacks() {
    let assertion = |kind, properties| element(kind, properties, "");
    let of_request = assertion("JSR223Assertion", &[])
        + &assertion("SizeAssertion", &[])
        + &assertion("DurationAssertion", &[("DurationAssertion.duration", "5")]);
    let of_query = element("JDBCSampler", &[], &assertion("ResponseAssertion", &[]));
    let test_plan = element("TestPlan", &[], &group(&[], &(sampler("/", &of_request) + &of_query)));
    let text = format!("<jmeterTestPlan><hashTree>{test_plan}</hashTree></jmeterTestPlan>");
    let plan = import("t", &text, &ImportOptions::default(), &|_| None).expect("a plan").text;
    let line = r#"untranslated_assertions = ["JSR223Assertion", "ResponseAssertion", "SizeAssertion"]"#;
    assert!(plan.contains(line), "{plan}");
}
