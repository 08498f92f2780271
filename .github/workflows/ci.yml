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
    runs-on: ubuntu-latest
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
        with:
          # The upgrade tests build earlier releases from the git history.
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-node@v4
        with:
          # The oldest supported version; .ci/run also tries newer ones.
          node-version: 20
          cache: npm
      # .ci/run installs system packages only as root. The runner image already has Chromium.
      - run: sudo apt-get update && sudo apt-get install --yes --no-install-recommends kcat
      - run: .ci/run

  # What a developer does on a laptop: the README's two commands, and a local cluster.
  systems:
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-latest, windows-latest, macos-latest]
        node: [20, 24]
        exclude:
          # The job `ci` covers it.
          - { os: ubuntu-latest, node: 20 }
    runs-on: ${{ matrix.os }}
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/setup-node@v4
        with:
          node-version: ${{ matrix.node }}
          cache: npm
      - run: npm ci
      - run: npm run demo
      - run: npx vitest run test/end-to-end/portable-tour.slow.test.ts
      - run: npm test

  # The deployment tests need root, so the job `ci` skips most of them.
  deployment:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/setup-node@v4
        with:
          node-version: 20
          cache: npm
      - run: sudo apt-get update && sudo apt-get install --yes --no-install-recommends strace
      - run: '"$CONDA/bin/conda" create --yes --prefix "$RUNNER_TEMP/tools" --override-channels --channel conda-forge docker-compose kubernetes-helm prometheus'
      - run: npm ci && npm run build
      - run: sudo env "PATH=$PATH" "DEPLOY_TOOLS=$RUNNER_TEMP/tools/bin" REQUIRE_DEPLOY_TOOLS=1 npx vitest run --project slow-deploy
