# Runs `.ci/run`, with etcd's newest official releases beside Debian's.
name: ci
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
jobs:
  ci:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
      - uses: ./.github/actions/lab
        with:
          command: .ci/run
          name: ci
