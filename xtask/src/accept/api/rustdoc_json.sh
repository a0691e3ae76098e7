#!/usr/bin/env bash
# Stands in for rustdoc in `cargo test --doc`, and writes a crate's JSON instead of running its doctests.
# Cargo passes the libraries of the test build, so nothing is compiled. Its flags ask for the JSON.
arguments=()
for argument in "$@"; do
    [ "$argument" = --test ] || arguments+=("$argument")
done
# Several cargos run at once. The first to claim a crate documents it.
mkdir "$ASSIZE_CLAIMS/$CARGO_PKG_NAME" 2>/dev/null || exit 0
RUSTC_BOOTSTRAP=1 exec rustdoc "${arguments[@]}"
