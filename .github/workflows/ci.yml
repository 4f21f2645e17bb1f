name: ci

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

env:
  RUSTUP_TOOLCHAIN: "1.95.0" # rust-version in Cargo.toml

jobs:
  ci:
    strategy:
      fail-fast: false
      matrix:
        part: [quick, lints, default, slow, system]
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # the tests build the released commits
          persist-credentials: false
      - uses: actions/setup-python@v5
        with:
          python-version: "3.11" # the pinned packages of the system tier fit this version
      - uses: actions/setup-go@v5
        with:
          go-version-file: tests/go/go.mod
          cache: false
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --component clippy,rustfmt
      # Without root, .ci/run installs no packages and skips much of the system tier.
      - run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" .ci/run ${{ matrix.part }}
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: logs-${{ matrix.part }}
          path: target/failed-tests
          if-no-files-found: ignore
