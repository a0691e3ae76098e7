//! The reference of `[security]`, from which the manual is generated.

use plan::reference::{Section, field};

/// The sections that only `assize audit` reads.
pub const SECTIONS: &[Section] = &[
    Section {
        path: "security",
        when: None,
        about: "What `assize audit` expects of the cluster: see [the guide](../guides/security.md). Other commands ignore it.",
        fields: &[
            field("checks", "list of checks", "all that the plan asks for", "the only checks to run"),
            field("skip", "list of checks", "none", "checks not to run"),
            field(
                "accept",
                "list of rules",
                "none",
                "findings that are reported but do not fail the audit, like `wildcard-address` or the id of an advisory",
            ),
            field("permitted", "true or false", "`false`", "you may audit the system at `system.endpoints`"),
            field(
                "ports",
                "list of ports",
                "all of `system.ports`",
                "where nodes may listen: names, numbers, or `udp/NUMBER`",
            ),
            field("anonymous", "list of `read` and `write`", "none", "what needs no credentials"),
            field(
                "client_certificates",
                "true or false",
                "`true` with `client.cert`",
                "whether nodes must demand a valid client certificate",
            ),
            field(
                "expired",
                "`{ cert = FILE, key = FILE }`",
                "made with `{tls.ca}`",
                "an expired client certificate of your own CA",
            ),
            field("logs", "list of paths", "none", "further log files or folders, below each node's `{dir}`"),
            field("replay", "true or false", "`false`", "a request that is sent again must have no effect"),
            field("forgery", "true or false", "`false`", "a request that is altered after signing must have no effect"),
            field("advisories", "a folder", "none", "OSV advisories as JSON files, also in subfolders"),
            field("lock", "a file", "none", "the hashes of programs and plans, from `--write-lock`"),
            field("programs", "list of paths", "none", "further files or folders to lock and scan"),
            field("signatures", "a file or folder", "ClamAV's own", "the database of the malware scan"),
        ],
    },
    ACCESS,
    IDENTITY,
    GRANT,
    MALFORMED,
    Section {
        path: "security.packages[]",
        when: None,
        about: "The packages to look up in the advisories. By default these are the Debian packages of the running programs, or else the system's name and version.",
        fields: &[
            field("name", "text", "required", "as the advisories name it"),
            field("ecosystem", "text", "any but a distribution", "like `Go`, `Bitnami` or `Debian:12`"),
            field("version", "text", "that of `system.version`", "the installed version"),
        ],
    },
];

pub(super) const ACCESS: Section = Section {
    path: "security.access",
    when: None,
    about: "The access matrix. Commands take the placeholders of a node, `{user}` and `{password}`. `{output}` is what `create` has printed.",
    fields: &[
        field("keys", "list of names", "none", "further sets of keys, to which nobody has a right"),
        field("create", "a command", "none", "creates an account without rights"),
        field("revoke", "a command", "none", "takes all its rights away; without it nothing is revoked"),
        field("remove", "a command", "none", "deletes it at the end; only for `system.endpoints`, and required there"),
        field("on", "`any` or `each`", "`\"any\"`", "whether a command must succeed on one node, or on each"),
        field(
            "headers",
            "list of texts",
            "`[\"Authorization: Bearer {password}\"]`",
            "how an identity logs in over HTTP",
        ),
        field(
            "certificates",
            "true or false",
            "`false`",
            "each identity gets a throwaway certificate with `{user}` as its common name",
        ),
        field("every", "duration", "`\"1s\"`", "how often a credential is revoked and a new one created"),
        field("within", "duration", "`\"0s\"`", "for how long a revoked credential may go on working"),
        field("rate", "rate", "`\"40/s\"`", "attempts on each node"),
    ],
};

const IDENTITY: Section = Section {
    path: "security.access.identities.NAME",
    when: None,
    about: "An account and its rights.",
    fields: &[
        field("read", "list of names", "none", "the sets of keys that it may read"),
        field("write", "list of names", "none", "those that it may write"),
        field("user", "text", "generated", "with `password`: an account that exists already, and is never changed"),
        field("password", "text", "generated", "that account's password"),
    ],
};

const GRANT: Section = Section {
    path: "security.access.grant",
    when: None,
    about: "Commands that give an account a right. `{keys}` is the prefix of a set of keys.",
    fields: &[
        field("read", "a command", "none", "lets it read one set of keys"),
        field("write", "a command", "none", "lets it write one"),
    ],
};

pub(super) const MALFORMED: Section = Section {
    path: "security.malformed",
    when: None,
    about: "The malformed requests that are sent after the load.",
    fields: &[
        field("count", "number", "`500`", "how many"),
        field("rate", "rate", "`\"500/s\"`", "at most this fast"),
        field("max_size", "size", "`\"1MiB\"`", "the longest huge field"),
        field("memory", "size", "`\"256MiB\"`", "by how much a node's memory may grow"),
        field("timeout", "duration", "`\"10s\"`", "how soon a node must serve again"),
        field("samples", "list of texts", "none", "whole requests to start from, beside those of the workload"),
        field("inputs", "list of files", "none", "inputs that an earlier audit has kept; they are sent first"),
    ],
};
