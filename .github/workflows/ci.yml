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
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
          # The upgrade tests check out released commits.
          fetch-depth: 0
      - uses: actions/setup-node@v6
        with:
          node-version: 24
          cache: npm
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      # As root, for the tests that trace, mount or install. sudo keeps the PATH that setup-node has set.
      - run: sudo env "PATH=$PATH" .ci/run --shard "$SHARD"
        env:
          SHARD: ${{ matrix.shard }}/${{ strategy.job-total }}

  # Node.js 20 only has to run npm, which installs the locked Node.js.
  node-20:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: actions/setup-node@v6
        with:
          node-version: 20
          cache: npm
      - run: npm ci --no-fund --no-audit
      - run: .ci/start

  macos:
    runs-on: macos-15
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
          # Some quick tests check out released commits.
          fetch-depth: 0
      - uses: actions/setup-node@v6
        with:
          node-version: 24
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
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
          # Some quick tests check out released commits.
          fetch-depth: 0
      - uses: actions/setup-node@v6
        id: node
        with:
          node-version: latest
          cache: npm
      - run: npm ci --no-fund --no-audit
      # npm puts node_modules/.bin first on the PATH of its scripts.
      - name: Bypass the locked Node.js
        env:
          NEWEST: ${{ steps.node.outputs.node-version }}
        run: |
          locked=$(node_modules/.bin/node --version)
          rm node_modules/.bin/node
          used=$(npm exec --call 'node --version')
          echo "locked: $locked, newest: $NEWEST, used: $used"
          test "$used" = "$NEWEST"
          test "${used%%.*}" != "${locked%%.*}"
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
