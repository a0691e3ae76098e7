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
  # Pinned, because the lints of clippy and rustdoc change with each release.
  RUST_VERSION: "1.95"

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v5
        with: { persist-credentials: false }
      - id: cache
        uses: actions/cache@v4
        with:
          path: ${{ runner.temp }}/build.tar
          key: build-${{ env.RUST_VERSION }}-${{ hashFiles('Cargo.lock', 'Cargo.toml') }}
      - run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
      # For nextest, mdBook and today's Compose.
      - uses: mamba-org/setup-micromamba@v2
        with: { init-shell: none }
      # No test may be skipped. So they need root, Debian's packages, and a Docker engine of their own, which
      # `.ci/run` starts. The volumes are for the folders in which overlays are mounted.
      - name: Start a Debian machine
        run: |
          docker run --detach --name debian --init --privileged --cgroupns host --shm-size 2g \
            --volume /tmp --volume /root --volume /source --workdir /source \
            "rust:$RUST_VERSION-bookworm" sleep infinity
          tar --create . | docker exec --interactive debian tar --extract --no-same-owner
          docker exec debian rustup component add clippy rustfmt
          docker exec debian apt-get update
          docker exec debian apt-get install --yes --no-install-recommends procps
          docker cp "$(command -v micromamba)" debian:/usr/local/bin/micromamba
      - name: Restore the build of the dependencies
        if: steps.cache.outputs.cache-hit == 'true'
        run: docker exec --interactive debian tar --extract --directory / <"$RUNNER_TEMP/build.tar"
      - run: docker exec debian .ci/run
      - run: docker exec --env CARGO_INCREMENTAL=0 debian cargo xtask accept long-tests
      - name: Keep the build of the dependencies
        if: steps.cache.outputs.cache-hit != 'true'
        run: |
          docker exec debian cargo clean --workspace
          docker exec debian tar --create --format posix --directory / source/target/debug usr/local/cargo/registry \
            >"$RUNNER_TEMP/build.tar"

  rustdoc:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
        with: { persist-credentials: false }
      - run: rustup toolchain install "$RUST_VERSION" --profile minimal && rustup default "$RUST_VERSION"
      - uses: Swatinem/rust-cache@v2
      - run: cargo xtask accept rustdoc

  oldest-rust:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
        with: { persist-credentials: false }
      - name: Install the `rust-version` of the workspace
        run: |
          version=$(sed -n 's/^rust-version = "\(.*\)"/\1/p' Cargo.toml)
          rustup toolchain install "$version" --profile minimal
          rustup default "$version"
      - uses: Swatinem/rust-cache@v2
      - run: cargo check --locked --workspace --all-targets

  dependencies:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v5
        with: { persist-credentials: false }
      - run: cargo install --locked --debug cargo-deny@0.19.0
      - run: cargo deny --locked check advisories licenses sources
      - run: cargo deny --locked --manifest-path python/native/Cargo.toml check advisories licenses sources

  packages:
    if: github.ref_type == 'tag'
    needs: [test, rustdoc, oldest-rust, dependencies]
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

  release:
    needs: packages
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v6
        with: { pattern: packages-* }
      - name: Attach the packages to the release of the tag
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          cat packages-*/SHA256SUMS >SHA256SUMS
          notes="See [the changelog]($GITHUB_SERVER_URL/$GH_REPO/blob/$GITHUB_REF_NAME/CHANGELOG.md)."
          gh release view "$GITHUB_REF_NAME" || gh release create "$GITHUB_REF_NAME" --verify-tag --notes "$notes"
          gh release upload "$GITHUB_REF_NAME" --clobber SHA256SUMS packages-*/*.{deb,tar.gz,whl}
