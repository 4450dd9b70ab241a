# `plan` has root on the hosts, and runs the commands of a pull request. Only the hosts' administrators may push branches.
name: etcd
"on":
  pull_request:
  push:
    branches: [main]
  schedule:
    - cron: "30 5 * * *"
permissions:
  contents: read
env:
  ETCD_HA_IMAGE: ${{ vars.ETCD_HA_IMAGE }}

jobs:
  plan:
    if: github.event_name == 'pull_request' && github.event.pull_request.head.repo.full_name == github.repository
    runs-on: self-hosted
    container: ${{ vars.ETCD_HA_IMAGE }}
    strategy:
      fail-fast: false
      matrix: { cluster: [staging, production] }
    environment: ${{ matrix.cluster }}-plan
    env:
      CLUSTER: ${{ matrix.cluster }}
      SSH_KEY: ${{ secrets.SSH_KEY }}
      ETCD_PASSWORD: ${{ secrets.ETCD_PASSWORD }}
      MEMBER_S3_CREDENTIALS: ${{ secrets.MEMBER_S3_CREDENTIALS }}
    steps:
      - uses: actions/checkout@v6
      - run: |
          . ./write-keys.sh
          etcd-ha plan -i "$CLUSTER.yaml" --prune

  deploy:
    if: github.event_name == 'push'
    runs-on: self-hosted
    container: ${{ vars.ETCD_HA_IMAGE }}
    strategy:
      fail-fast: false
      matrix: { cluster: [staging, production] }
    environment: ${{ matrix.cluster }}
    concurrency: etcd-${{ matrix.cluster }}
    env:
      CLUSTER: ${{ matrix.cluster }}
      SSH_KEY: ${{ secrets.SSH_KEY }}
      ETCD_PASSWORD: ${{ secrets.ETCD_PASSWORD }}
      MEMBER_S3_CREDENTIALS: ${{ secrets.MEMBER_S3_CREDENTIALS }}
      AGE_KEY: ${{ secrets.AGE_KEY }}
    steps:
      - uses: actions/checkout@v6
      - run: |
          . ./write-keys.sh
          etcd-ha deploy -i "$CLUSTER.yaml" --yes --frozen-pki --prune

  check:
    if: github.event_name == 'schedule'
    runs-on: self-hosted
    container: ${{ vars.ETCD_HA_IMAGE }}
    strategy:
      fail-fast: false
      matrix: { cluster: [staging, production] }
    environment: ${{ matrix.cluster }}
    env:
      CLUSTER: ${{ matrix.cluster }}
      SSH_KEY: ${{ secrets.SSH_KEY }}
      ETCD_PASSWORD: ${{ secrets.ETCD_PASSWORD }}
      MEMBER_S3_CREDENTIALS: ${{ secrets.MEMBER_S3_CREDENTIALS }}
      AWS_ACCESS_KEY_ID: ${{ secrets.AWS_ACCESS_KEY_ID }}
      AWS_SECRET_ACCESS_KEY: ${{ secrets.AWS_SECRET_ACCESS_KEY }}
    steps:
      - uses: actions/checkout@v6
      - run: |
          . ./write-keys.sh
          etcd-ha status -i "$CLUSTER.yaml" --strict
          etcd-ha backup prune -i "$CLUSTER.yaml" --yes
