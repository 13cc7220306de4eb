name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch: # runs every step of the night

permissions:
  contents: read

jobs:
  run:
    if: github.event_name == 'push' || github.event_name == 'pull_request'
    runs-on: ubuntu-latest
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        group: [tests, races, harness]
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # the compatibility checks build earlier releases
          persist-credentials: false
      - uses: actions/setup-go@v7
        with:
          go-version: "1.27"
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - run: .ci/run
        env:
          BASE: ${{ github.event.pull_request.base.sha || github.event.before }}
          GROUP: ${{ matrix.group }}

  # The README's commands, on the systems that the scripts do not support.
  laptop:
    if: github.event_name == 'push' || github.event_name == 'pull_request'
    runs-on: ${{ matrix.system }}
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        system: [windows-latest, macos-latest]
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-go@v7
        with:
          go-version: "1.27"
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - run: go run ./cmd/node/examples/hello
      - run: go run ./cmd/node demo
      - run: go test -timeout 30m ./...
      - run: go -C jepsen-like test -count=1 -timeout 30m ./...

  night:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-latest
    timeout-minutes: 180
    strategy:
      fail-fast: false
      matrix:
        group: [simulations, processes, tests, races, integrations, repetition]
    # The scripts install Debian's packages, and some faults need root. --init reaps orphaned processes.
    container:
      image: golang:1.27-trixie
      options: --init --privileged
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: apt-get update -q && apt-get install -q -y --no-install-recommends bzip2 libatomic1
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - run: .ci/night
        env:
          GROUP: ${{ matrix.group }}
          ALL: ${{ github.event_name == 'workflow_dispatch' && '1' || '' }}
