name: ci

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  check:
    if: github.event_name == 'push' || github.event_name == 'pull_request'
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    strategy:
      fail-fast: false
      matrix:
        shard: [1, 2, 3, 4]
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
          # The upgrade tests check out released commits.
          fetch-depth: 0
      - uses: actions/setup-node@v7
        with:
          node-version: 26
          cache: npm
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      # As root, for the tests that trace, mount or install. sudo keeps the PATH that setup-node has set.
      - run: sudo env "PATH=$PATH" .ci/run --shard "$SHARD"
        env:
          SHARD: ${{ matrix.shard }}/${{ strategy.job-total }}

  macos:
    runs-on: macos-15
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
          # Some quick tests check out released commits.
          fetch-depth: 0
      - uses: actions/setup-node@v7
        with:
          node-version: 26
          cache: npm
      - run: npm install --no-fund --no-audit
      - run: .ci/start
      - run: npm test
      - run: npm run sim -- --seeds 10
      - run: npm run chaos -- kill-leader
      - run: npm run mutants -- --only reads-are-local

  newest-node:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
          # Some quick tests check out released commits.
          fetch-depth: 0
      - uses: actions/setup-node@v7
        with:
          node-version: latest
          cache: npm
      - run: npm ci --no-fund --no-audit
      - run: .ci/start
      - run: npm test
      - run: npm run sim -- --seeds 10
      - run: npm run chaos -- kill-leader
      - run: npm run mutants -- --only reads-are-local

  nightly:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    uses: ./.github/workflows/all-tests.yml
    with:
      seed: ${{ github.run_number }}
