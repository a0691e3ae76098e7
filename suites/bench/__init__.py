"""The benchmark of the whole product, which `cargo xtask bench` starts in a network of its own.

- `row`: what a row is, and how it is measured. `processes`: the cost of one command or server.
- `table`: the order of the rows, the goals, and the output.
- `histories`, `interfaces`, `files`, `requests`, `scenarios`, `runs`, `searches` and `kafka` each have a list `ROWS`.
- `web`: the server of the loads. `programs`: the other servers and clients that rows start.
"""
