//! `cargo xtask docs --pictures`: runs the plans whose reports the manual shows, and takes a
//! screenshot of one part of each with Chromium. It needs the images of `examples/checkout/make-images.sh`.

use crate::accept::assize;
use crate::{read, root, step, text, write};

struct Picture {
    /// The file in `docs/pictures`, without `.png`.
    name: &'static str,
    /// The arguments of `assize run`.
    run: &'static [&'static str],
    /// A CSS selector for the part of the report.
    part: &'static str,
    height: u32,
}

const WIDTH: u32 = 1000;
const STYLE: &str = "main, header.failure, section, h2 { margin-top: 0; padding-top: 0 }
    main { padding-top: 1em }
    #problems h2 { display: none }";

/// Relative, because the pictures show commands with this path.
const RUNS: &str = "target/pictures";
/// The search of the application tutorial, which saves the plan of the first picture.
const SEARCH: &[&str] = &["examples/billing/compose.yaml", "--openapi=/openapi.json", "--until-invalid"];

const PICTURES: &[Picture] = &[
    Picture {
        name: "double-charge",
        run: &["target/pictures/explore/latest/failures/1.toml"],
        part: "header",
        height: 660,
    },
    Picture { name: "write-skew", run: &["examples/found/postgres-write-skew.toml"], part: "#problems", height: 870 },
    Picture {
        name: "stale-read",
        run: &["examples/store/wrong.toml", "--seed=7", "--set=testbed=virtual"],
        part: "header",
        height: 430,
    },
    Picture {
        name: "timeline",
        run: &[
            "examples/checkout/plan.toml",
            "--seed=1",
            "--set=testbed=virtual",
            "--set=phases.load=6s",
            "--set=client.processes=6",
            "--set=system.env.MISTAKE=swallows-errors",
            "--set=faults.at=[{ at = '2s', lasts = '1s', kind = 'kill', target = 'db' }]",
        ],
        part: "#timeline",
        height: 700,
    },
    Picture { name: "over-time", run: &["raft-kv", "--seed=1", "--set=testbed=simulated"], part: "#time", height: 690 },
];

pub fn run() -> Result<(), String> {
    let runs = root().join(RUNS);
    run_to_verdict(&["explore"], SEARCH)?;
    for Picture { name, run, part, height } in PICTURES {
        run_to_verdict(&["run", "--quiet"], run)?;
        let only_part = format!("<style>main > :not({part}) {{ display: none }} {STYLE}</style>");
        let page = runs.join(format!("{name}.html"));
        let report = read(&runs.join("latest/report.html"))?;
        write(&page, &report.replacen("</head>", &format!("{only_part}</head>"), 1))?;
        let size = format!("--window-size={WIDTH},{height}");
        let file = format!("--screenshot=docs/pictures/{name}.png");
        let headless = ["--headless", "--no-sandbox", "--disable-background-networking", "--hide-scrollbars"];
        step("chromium", &[&headless[..], &[&size, &file, &text(&page)]].concat(), &[])?;
    }
    Ok(())
}

fn run_to_verdict(subcommand: &[&str], arguments: &[&str]) -> Result<(), String> {
    let mut command = assize();
    command.args(subcommand).args(["--runs", RUNS]).args(arguments).current_dir(root());
    let status = command.status().map_err(|error| format!("assize does not start: {error}"))?;
    match status.code() {
        Some(0 | 1) => Ok(()),
        _ => Err(format!("assize ended with {status} for `{}`", arguments.join(" "))),
    }
}
