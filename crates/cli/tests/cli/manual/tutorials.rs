//! Follows the tutorials as a reader does. Each `sh` block runs as it stands, and each `text` block
//! must be an excerpt of what the block before it has printed.

use super::{blocks, fenced_blocks, run_script};
use crate::bench::{Bench, root};

#[test]
#[ignore = "takes minutes: cargo xtask accept tutorials"]
fn a_crash_bug_is_found_and_corrected() {
    testkit::require!(virtual time);
    testkit::require!(&["python3"]);
    follow(&Bench::new(), "docs/tutorials/storage.md");
}

#[test]
fn the_readme_has_the_commands_of_the_help_and_the_outputs_of_the_tutorials() {
    let commands = blocks("README.md", "sh").concat();
    let help = Bench::new().assize(&["--help"]).expect(0).out;
    let examples = Vec::from_iter(help.lines().filter_map(|line| line.strip_prefix("  assize ")?.split("  ").next()));
    assert!(examples.len() >= 3 && examples.iter().all(|example| commands.contains(example)), "{examples:?}");

    let pages = ["docs/tutorials/cluster.md", "docs/tutorials/load.md", "docs/tutorials/application.md"];
    for (excerpt, page) in blocks("README.md", "text").iter().zip(pages) {
        assert_excerpt(excerpt, &std::fs::read_to_string(root().join(page)).unwrap());
    }
}

#[test]
#[ignore = "takes minutes on an idle machine: cargo xtask accept tutorials"]
fn a_cluster_is_checked_and_two_timeouts_are_compared() {
    testkit::require!(&["etcd"], root = true);
    follow(&Bench::exclusive(), "docs/tutorials/cluster.md");
}

#[test]
#[ignore = "takes minutes on an idle machine: cargo xtask accept tutorials"]
fn a_limit_is_measured_and_raised() {
    testkit::require!(&["python3"], root = true);
    follow(&Bench::exclusive(), "docs/tutorials/load.md");
}

#[test]
#[ignore = "takes minutes: cargo xtask accept tutorials"]
fn a_recording_shows_the_last_item_sold_twice() {
    testkit::require!(virtual time);
    testkit::require!(&["gunicorn", "/usr/lib/python3/dist-packages/flask", "pg_createcluster", "redis-server"]);
    if !testkit::docker_available("a_recording_shows_the_last_item_sold_twice") {
        return;
    }
    let _images = crate::applications::lock_checkout_images();
    follow(&Bench::exclusive(), "docs/tutorials/application.md");
}

fn follow(bench: &Bench, page: &str) {
    let mut printed = String::new();
    for (language, block) in fenced_blocks(page) {
        match language.as_str() {
            "sh" => {
                let output = run_script(bench, &block);
                printed = output.err + &output.out;
            }
            "text" => assert_excerpt(&block, &printed),
            _ => {}
        }
    }
    assert!(!printed.is_empty(), "{page} has no commands");
}

fn assert_excerpt(excerpt: &str, printed: &str) {
    let printed_words = stable_words(printed);
    for line in excerpt.lines() {
        assert!(printed_words.contains(&stable_words(line)), "`{line}` is not in:\n{printed}");
    }
}

/// A text without what differs between machines: numbers, their units, and the layout.
fn stable_words(text: &str) -> String {
    let words = text.split_whitespace().filter(|word| !word.contains(char::is_numeric));
    let words = words.map(|word| word.trim_matches(|letter: char| !letter.is_alphabetic()));
    // A number also decides between singular and plural.
    let words = words.map(|word| word.trim_end_matches('s'));
    Vec::from_iter(words.filter(|word| word.len() > 1)).join(" ")
}
