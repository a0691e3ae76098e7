//! The driver for `client.kind = "stdio"`: each process sends its operations through a program of
//! the user's own. [`StdioClient`] describes the line protocol.

#![forbid(unsafe_code)]

use std::sync::Arc;

use base::NodeId;
use history::Function;
use plan::reference::{Section, field};
use proto::client::Client;
use sut::{Driver, DriverKind, Servers, shell};

mod client;

pub use client::StdioClient;

/// The registry entry.
pub const DRIVER: DriverKind = DriverKind::new(
    "stdio",
    || vec![STDIO],
    |client, _| Some(Arc::new(StdioDriver { command: client.unexpanded().need("command")? })),
);

struct StdioDriver {
    command: String,
}

impl Driver for StdioDriver {
    fn client(&self, group: u32, servers: &Servers<'_>) -> Box<dyn Client> {
        Box::new(StdioClient::new(group, servers.endpoints.len()))
    }

    /// The program reports what it cannot do.
    fn functions(&self) -> Vec<Function> {
        Function::ALL.to_vec()
    }

    fn is_user_defined(&self) -> bool {
        true
    }

    /// Each further node would cost each process another program.
    fn default_target(&self) -> Option<&'static str> {
        Some("fixed")
    }

    fn client_command(&self, process: u32, node: NodeId, servers: &Servers<'_>) -> Option<String> {
        let mut values = shell::placeholders(node, &servers.endpoints, servers.site).to_vec();
        values.push(("{process}", process.to_string()));
        Some(shell::with_exec(&shell::fill(&self.command, &values)))
    }
}

const STDIO: Section = Section {
    path: "client",
    when: Some(("kind", "stdio")),
    about: "A client of your own, in any language: a program for each process, which reads an operation a line from its standard input and prints \
        what came of it. Both are JSON, in the fields of a [history](histories.md): `{\"process\":3,\"f\":\"enqueue\",\"value\":5}` is answered by \
        `{\"outcome\":\"ok\"}`. A `cas` that finds another value answers `fail` without an `error`, or with `precondition-failed`; any other `error` \
        says nothing about the value. A node that leaves reads to the leader answers `fail` with `no-leader`. A value of the wrong shape makes the verdict \
        `unknown`. An operation whose program ended or hung is `info`, and it is started again. What it prints on standard error \
        is in `clients/` of the run folder. `examples/sqlite` has one of 30 lines.",
    fields: &[
        field("kind", "`stdio`", "required", "the driver"),
        field(
            "command",
            "text",
            "required",
            "starts the program; the places of `system.start` and `{process}` are filled in",
        ),
    ],
};
