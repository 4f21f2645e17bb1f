name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: write

env:
  RUSTUP_TOOLCHAIN: "1.95.0" # rust-version in Cargo.toml

jobs:
  release:
    runs-on: ubuntu-22.04 # the programs need the C library of this system, or a newer one
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - name: Every part of the long tier has passed
        run: .ci/long check
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - name: The tag names the version
        run: test "v$(cargo pkgid -p kvd | sed 's/.*[#@]//')" = "$GITHUB_REF_NAME"
      - run: cargo install --locked cargo-deb@3.8.0
      - name: Build the programs, the Debian package and the checksums
        run: |
          deploy/build-deb
          mkdir target/dist
          cp target/debian/*.deb target/dist
          tar -czf "target/dist/kvd-$GITHUB_REF_NAME-$(uname -m)-linux.tar.gz" LICENSE-* -C target/release kvd kvctl
          cd target/dist
          sha256sum -- *.deb *.tar.gz >SHA256SUMS
      - name: Make a draft of the release
        env:
          GH_TOKEN: ${{ github.token }}
        run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes "See CHANGELOG.md." target/dist/*
