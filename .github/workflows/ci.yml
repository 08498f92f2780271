name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  ci:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v7
        with:
          # The upgrade tests build earlier releases from the git history.
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          # The oldest supported version; .ci/run also uses Node 24.
          node-version: 20
          cache: npm
      - uses: actions/setup-go@v7
        with:
          go-version: stable
          cache: false
      # .ci/run installs MinIO with it.
      - uses: mamba-org/setup-micromamba@v3
      # .ci/run installs system packages only as root. The runner image already has Chromium.
      - run: sudo apt-get update && sudo apt-get install --yes --no-install-recommends bash-completion fish kcat postgresql zsh
      - run: .ci/run

  # What a developer does on a laptop: the README's two commands, and a local cluster.
  systems:
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-24.04, windows-2025, macos-26]
        node: [20, 24]
        exclude:
          # The job `ci` covers it.
          - { os: ubuntu-24.04, node: 20 }
    runs-on: ${{ matrix.os }}
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: ${{ matrix.node }}
          cache: npm
      - run: npm ci
      - run: npm run demo
      - run: npx vitest run test/end-to-end/portable-tour.slow.test.ts
      - run: npm test
