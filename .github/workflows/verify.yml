name: verify
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  verify:
    # One job could exceed the limit of six hours.
    strategy:
      fail-fast: false
      matrix:
        parts:
          - sim api-sim http-locks-sim enrollment-sim once-sim partitions-sim holders replayable model
          - mutants fuzz
          - tests
          - extended anywhere
          - matrix chaos soak members damage
          - compat
          - kit
    runs-on: ubuntu-latest
    timeout-minutes: 360
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0 # the rolling upgrade builds the previous release
      - uses: actions/setup-node@v6
        with:
          node-version: 26
      - uses: actions/setup-go@v6
        with:
          go-version: stable
          cache: false
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - uses: actions/cache@v5
        with:
          path: .cache/etcd-*
          key: etcd-${{ hashFiles('scripts/etcd/program.ts') }}-${{ strategy.job-index }}
      - run: sudo -E env "PATH=$PATH" sh -c '.ci/install --verify && npm run verify -- ${{ matrix.parts }}'
      - if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: logs-${{ strategy.job-index }}
          include-hidden-files: true
          path: |
            .cache/verify
            .cache/matrix
            .cache/chaos
            .cache/fuzz/*/crash-*
            repro-*
