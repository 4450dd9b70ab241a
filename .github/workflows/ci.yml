# Runs the parts of `.ci/run` in parallel, with etcd's newest official releases beside Debian's. A further job builds the packages.
name: ci
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
jobs:
  ci:
    strategy:
      fail-fast: false
      matrix:
        part: [lint, hermetic, lab]
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v6
      - uses: ./.github/actions/lab
        with:
          command: .ci/run ${{ matrix.part }}
          name: ci-${{ matrix.part }}
  package:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v6
      - run: rustup toolchain install 1.100 --profile minimal && rustup default 1.100
      - run: sudo env "PATH=$PATH" tests/lab/install-needs build
      - run: cargo package --workspace --locked
