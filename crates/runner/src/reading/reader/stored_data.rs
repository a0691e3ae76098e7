//! Checks that the plan's client can send the workload's deletes and its preload.

use plan::{Share, Table};
use sut::System;
use workload::{Workload, preload};

const DELETES: &str = "deletes";

const DELETE_HINT: &str = "for HTTP, add `client.delete = { request = \"DELETE /kv/{key}\", missing = [404] }`; for your \
    own commands or SQL, `client.commands.delete` or `client.sql.delete`; for a program that deletes on a `write` of \
    `null`, `client.deletes = true`; for a library, `def delete(db, key)` or `system.deletes = true`. \
    Otherwise take `workload.deletes` out";

/// Reads the `[workload]` section, after the system has got its padding.
pub(super) fn read(section: &Table<'_>, workload: &Workload, system: &mut System, has_final_reads: bool) {
    let has_option = |key: &str| workload.options.iter().any(|option| option.key == key);
    if has_option(DELETES) && section.get::<Share>(DELETES).is_some_and(|share| share.0 > 0.0) {
        check_deletes(section, system);
    }
    if has_option(preload::SETTING.key) {
        system.fixture.preloaded_keys = preload::keys_from_plan(section).unwrap_or(0);
    }
    if system.fixture.preloaded_keys > 0 {
        check_preload(section, system, has_final_reads);
    }
}

fn check_deletes(section: &Table<'_>, system: &System) {
    if !system.driver_properties().can_delete {
        section.error(DELETES, "the workload deletes keys, and this client cannot", DELETE_HINT);
    } else if system.padding.initial.is_some() {
        let message = "a deleted key might hold nothing, or `workload.initial` again";
        section.error(DELETES, message, "take `deletes` or `initial` out");
    }
}

fn check_preload(section: &Table<'_>, system: &System, has_final_reads: bool) {
    let key = preload::SETTING.key;
    if let Some(hint) = system.driver_properties().bare_values_hint {
        section.error(key, "a preload needs large values, and the client sends each as a bare number", hint);
    } else if !has_final_reads {
        let help = "that needs `phases.final_reads = true` and a client that can read";
        section.warning(key, "the preload is not read back", help);
    }
}
