name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  quick:
    runs-on: ubuntu-latest
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - run: npm ci --engine-strict
      - run: npm test

  full:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    # .ci/run installs Debian's packages and unpacks its newest Docker engine. The system tests create namespaces and start their
    # own engines.
    container:
      image: node:26-bookworm
      options: --privileged --init
      # overlayfs cannot be stacked on the container's own root.
      volumes:
        - /tmp
        - /var/tmp
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the upgrade tests build earlier releases from the history
          persist-credentials: false
      - run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/run
