name: tools
description: Installs Node, Go and micromamba, and restores the reference etcd and the old releases.
runs:
  using: composite
  steps:
    - uses: actions/setup-node@v4
      with:
        node-version: 26
    - uses: actions/setup-go@v5
      with:
        go-version: stable
        cache: false
    - uses: mamba-org/setup-micromamba@v2
      with:
        init-shell: none
    - uses: actions/cache@v4
      with:
        path: |
          .cache/etcd-*
          .cache/releases
        key: builds-${{ hashFiles('scripts/etcd/program.ts', 'test/support/old-releases.ts', 'package-lock.json') }}
