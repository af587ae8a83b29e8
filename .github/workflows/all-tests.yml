name: all tests

# Runs `.ci/run --all` and the mutants on several machines, at night and before a release.
on:
  workflow_call:
    inputs:
      seed:
        description: The seed of the property tests, the fuzzer and the chaos scenarios.
        type: string
        default: "1"

permissions:
  contents: read

jobs:
  shard:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        shard: [1, 2, 3, 4, 5, 6]
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
          # The upgrade tests check out released commits.
          fetch-depth: 0
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      # As root, for the tests that trace, mount or install. sudo keeps the PATH that setup-node has set.
      - run: sudo env "PATH=$PATH" "TEST_SEED=$SEED" .ci/run --all --shard "$SHARD"
        env:
          SEED: ${{ inputs.seed }}
          SHARD: ${{ matrix.shard }}/${{ strategy.job-total }}

  # A control run first checks that each mutant's killers pass without the mutant.
  mutants:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        shard: [1, 2, 3, 4]
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
          # Some killers check out released commits.
          fetch-depth: 0
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - run: npm ci --no-fund --no-audit
      # As root, for the killers that mount a tmpfs.
      - run: sudo env "PATH=$PATH" npm run mutants -- --shard ${{ matrix.shard }}/${{ strategy.job-total }}
