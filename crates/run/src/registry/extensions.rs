//! The plan sections of the tools. Every command accepts them and redacts their secrets, so these
//! entries must not depend on a tool's crate.

use fault::{SearchSpace, Topology};
use runner::{Extension, TextKind};

/// `[explore]`, for `assize explore`.
pub(crate) const EXPLORE: Extension = {
    let mut extension = Extension::new(SearchSpace::SECTION.path, |input| {
        let topology = input.system.map_or(Topology::new(input.nodes), |system| system.info().topology());
        Box::new(SearchSpace::from_plan(&input.section, &topology))
    });
    extension.sections = &SearchSpace::SECTIONS;
    extension
};

/// `[security]`. Only `assize audit` reads it, with a reader of its own.
pub(crate) const SECURITY: Extension = {
    let mut extension = Extension::new("security", |input| {
        input.section.give_up();
        Box::new(())
    });
    extension.takes_secrets = true;
    extension.text_kind = |keys| {
        Some(match keys {
            ["lock" | "advisories" | "signatures" | "programs"] => TextKind::File,
            ["expired", _] | ["malformed", "inputs"] => TextKind::File,
            ["access", "create" | "grant" | "revoke" | "remove", ..] => TextKind::Command,
            ["access", "identities", .., "password"] => TextKind::Password,
            _ => TextKind::Text,
        })
    };
    extension
};
