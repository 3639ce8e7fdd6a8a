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
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # the rolling upgrade builds the previous release
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - uses: actions/setup-go@v7
        with:
          go-version: "1.27"
          cache: false
      - uses: actions/setup-python@v7
        with:
          python-version: "3.15"
      - uses: actions/setup-java@v6
        with:
          distribution: temurin
          java-version: 25
      - name: Install Maven
        env:
          VERSION: 3.10.3
        run: |
          folder="https://repo.maven.apache.org/maven2/org/apache/maven/apache-maven/$VERSION"
          curl -fsSL "$folder/apache-maven-$VERSION-bin.tar.gz" | tar -xzC "$RUNNER_TEMP"
          echo "$RUNNER_TEMP/apache-maven-$VERSION/bin" >>"$GITHUB_PATH"
      - run: rustup default 1.100
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - uses: actions/cache@v6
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
