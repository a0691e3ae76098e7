//! The README's first command, with a shorter plan.

use std::process::Command;

#[test]
fn the_store_survives_a_kill_and_gets_a_report() {
    let folder = tempfile::tempdir().unwrap();
    let kill = "faults={ recover = '1s', at = [{ at = '0s', lasts = '500ms', kind = 'kill', target = 'n1' }] }";
    let settings = [kill, "phases.load=2s", "load.rate=50/s", "objectives={ model = 'linearizable' }"];
    let mut demo = Command::new(env!("CARGO_BIN_EXE_assize-demo"));
    demo.args(settings.iter().flat_map(|setting| ["--set", setting]));
    let output = demo.current_dir(&folder).env("XDG_RUNTIME_DIR", folder.path()).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    assert!(String::from_utf8_lossy(&output.stdout).contains("healed: kill n1"), "{output:?}");
    assert!(folder.path().join("runs/latest/report.html").is_file());
}
