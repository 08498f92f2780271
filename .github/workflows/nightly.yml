name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
  # release.yml runs it before it publishes.
  workflow_call:

permissions:
  contents: read

jobs:
  all:
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    steps:
      - uses: actions/checkout@v7
        with:
          # The upgrade tests build earlier releases from the git history.
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 20
          cache: npm
      - uses: actions/setup-go@v7
        with:
          go-version: stable
          cache: false
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: 17
      - uses: mamba-org/setup-micromamba@v3
      # The runner image has Chromium.
      - run: sudo apt-get update && sudo apt-get install --yes --no-install-recommends bash-completion fish kcat maven postgresql python3-venv zsh
      - run: npm ci
      - run: npm run test:all

  # It needs root, so the job `all` skips it. As root, the command installs its own programs.
  deployment:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
        with:
          # The Helm chart is upgraded from that of the last release.
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 20
          cache: npm
      - uses: mamba-org/setup-micromamba@v3
      - run: npm ci
      - run: sudo env "PATH=$PATH" npm run test:all -- deployment
