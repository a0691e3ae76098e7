name: CI
on:
  pull_request:
  push:
    branches: [main]
    tags: ["v*"]
permissions:
  contents: read
concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}
env:
  # Pinned, because clippy's lints and rustdoc's JSON change with each release.
  RUST_VERSION: "1.95"

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v5
        with: { persist-credentials: false }
      - run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
      # No test may be skipped. So they need root, Debian's packages, and a Docker engine that sees
      # their files and networks. The volumes are for the folders in which overlays are mounted.
      - name: Start a Debian machine
        run: |
          docker run --detach --name debian --init --privileged --cgroupns host --shm-size 2g \
            --volume /tmp --volume /root --volume /var/lib/docker --volume /source --workdir /source \
            "rust:$RUST_VERSION-bookworm" sleep infinity
          tar --create . | docker exec --interactive debian tar --extract --no-same-owner
          docker exec debian rustup component add clippy rustfmt
          docker exec debian apt-get update
          docker exec debian apt-get install --yes --no-install-recommends docker.io docker-compose procps
          docker exec --detach debian dockerd
          docker exec debian timeout 60 sh -c 'until docker version; do sleep 1; done'
      - run: docker exec debian .ci/run

  api:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      # The check reads the commits of the releases.
      - uses: actions/checkout@v5
        with: { persist-credentials: false, fetch-depth: 0 }
      - run: rustup toolchain install "$RUST_VERSION" --profile minimal
      - run: cargo "+$RUST_VERSION" xtask accept api

  licenses:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v5
        with: { persist-credentials: false }
      - run: cargo install --locked --debug cargo-deny@0.19.0
      - run: cargo deny --locked check licenses sources
      - run: cargo deny --locked --manifest-path python/native/Cargo.toml check licenses sources

  packages:
    if: github.ref_type == 'tag'
    needs: [test, api, licenses]
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
        with: { persist-credentials: false }
      # Built on the runner itself, the packages would need its newer glibc.
      - name: Build on Debian 12
        run: |
          docker run --rm --volume "$PWD:/source" --workdir /source "rust:$RUST_VERSION-bookworm" sh -ec '
            git config --global --add safe.directory /source
            apt-get update
            apt-get install --yes --no-install-recommends python3-venv
            cargo xtask dist'
      - name: Check that the package installs, and has the version of the tag
        run: |
          sudo apt-get install --yes --no-install-recommends ./target/dist/assize_"${GITHUB_REF_NAME#v}"_*.deb
          assize --version
      - uses: actions/upload-artifact@v6
        with:
          name: packages-${{ runner.arch }}
          path: target/dist/
          if-no-files-found: error
