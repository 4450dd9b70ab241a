# Builds what `make release` builds, on a machine of each architecture, and adds the files to the release of a tag.
name: release
on:
  push:
    tags: ["v*"]
permissions:
  contents: write
env:
  GH_REPO: ${{ github.repository }}
jobs:
  etcd-releases:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v6
      - uses: actions/checkout@v6
        with:
          repository: etcd-io/etcd
          path: etcd-upstream
          sparse-checkout: CHANGELOG
      - run: packaging/check-releases etcd-upstream
  # A published release may be immutable, so it stays a draft until it has all files.
  draft:
    needs: etcd-releases
    runs-on: ubuntu-24.04
    steps:
      - run: gh release view "$GITHUB_REF_NAME" || gh release create "$GITHUB_REF_NAME" --draft --verify-tag --generate-notes
        env:
          GH_TOKEN: ${{ github.token }}
  build:
    needs: draft
    strategy:
      matrix:
        os: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.os }}
    steps:
      - uses: actions/checkout@v6
      - run: rustup toolchain install 1.100 --profile minimal && rustup default 1.100
      - name: Check that the tag is the version
        run: grep -Fqx "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
      # Only root can install packages.
      - run: >
          sudo env "PATH=$PATH" "CARGO_HOME=$HOME/.cargo" "RUSTUP_HOME=$HOME/.rustup" tests/lab/install-needs build release
      - run: make release
      # Both architectures have a file of checksums.
      - run: mv target/dist/SHA256SUMS "target/dist/SHA256SUMS-$(dpkg --print-architecture)"
      - run: gh release upload "$GITHUB_REF_NAME" --clobber target/dist/*
        env:
          GH_TOKEN: ${{ github.token }}
  publish:
    needs: build
    runs-on: ubuntu-24.04
    steps:
      - run: gh release edit "$GITHUB_REF_NAME" --draft=false
        env:
          GH_TOKEN: ${{ github.token }}
