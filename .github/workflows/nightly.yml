# Runs what `.ci/run` leaves out, on the minor versions that etcd maintains. These include `default` of releases.yaml.
name: nightly
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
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
  nightly:
    strategy:
      fail-fast: false
      matrix:
        etcd: ["3.5", "3.6", "3.7"]
        target: [test-full PART=1/4, test-full PART=2/4, test-full PART=3/4, test-full PART=4/4, compat, bench-limits]
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v6
        with:
          # `make compat` builds the released commits.
          fetch-depth: 0
      - uses: ./.github/actions/lab
        with:
          command: LAB_VERSION=${{ matrix.etcd }} make ${{ matrix.target }}
          name: nightly-${{ strategy.job-index }}
