# Runs .ci/run for pushes and pull requests, and also all tests at night.
name: Test

on:
  push:
    branches: ["**"]
  pull_request:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: test-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  test:
    name: ${{ matrix.command }}
    strategy:
      fail-fast: false
      matrix:
        command: ${{ fromJSON((github.event_name == 'push' || github.event_name == 'pull_request') && '[".ci/run"]' || '[".ci/run", "make test-all"]') }}
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    container:
      image: rust:1.100-bookworm
      # Tests create namespaces and cgroups, leave orphans to PID 1, and keep the memory of guests in /dev/shm. Their
      # engines cannot store images on the container's overlay file system.
      options: --privileged --cgroupns=host --init --tmpfs /dev/shm:exec,size=8g
      volumes: ["/tmp", "/var/tmp", "/lib/modules:/lib/modules:ro"]
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/setup-node@v6
        with:
          node-version: 26
      - uses: taiki-e/install-action@v2
        with:
          tool: cargo-nextest,cargo-deny@0.19
      # Tests fetch sops from conda-forge.
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - name: Prepare the container
        run: |
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          rustup component add clippy rustfmt
          apt-get update -qq
      - run: ${{ matrix.command }}
