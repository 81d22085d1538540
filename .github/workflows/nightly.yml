# Hunts with seeds that no earlier run has used, and the checks that are too slow for every change or can fail without
# one. deploy/github/hunt.yml shows how to spread a larger hunt over several runners.
name: nightly

on:
  schedule:
  - cron: "17 1 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  make:
    name: make ${{ matrix.targets }}
    runs-on: ubuntu-latest
    timeout-minutes: 240
    strategy:
      fail-fast: false
      matrix:
        targets:
        - hunt
        - server-hunt
        - progsim-peers
        - vuln
    steps:
    - uses: actions/checkout@v5
    - uses: actions/setup-go@v6
      with:
        go-version: 1.26.x
        check-latest: true
    - run: make ${{ matrix.targets }} BASE=${{ github.run_number }}000000
    - uses: actions/upload-artifact@v4
      if: failure()
      with:
        name: failures-${{ strategy.job-index }}
        path: simrun-out
        if-no-files-found: ignore
