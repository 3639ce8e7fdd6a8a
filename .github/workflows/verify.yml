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
          - model sim api-sim enrollment-sim once-sim holders
          - mutants fuzz
          - matrix chaos soak members damage
          - tests upgrades released-tests anywhere
          - compat
          - kit
    runs-on: ubuntu-latest
    timeout-minutes: 360
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # the tests of upgrades build older releases
      - uses: ./.github/actions/tools
      - run: sudo -E env "PATH=$PATH" sh -c '.ci/install --verify && npm run verify -- ${{ matrix.parts }}'
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: logs-${{ strategy.job-index }}
          include-hidden-files: true
          path: |
            .cache/verify
            .cache/matrix
            .cache/chaos
            .cache/fuzz/*/crash-*
            repro-*
