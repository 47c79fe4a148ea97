name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  seeds:
    runs-on: ubuntu-24.04
    outputs:
      test: ${{ steps.seeds.outputs.test }}
      simulation: ${{ steps.seeds.outputs.simulation }}
    steps:
      - name: Derive the seeds from the date
        id: seeds
        run: |
          day=$(( $(date +%s) / 86400 ))
          echo "test=$day" | tee -a "$GITHUB_OUTPUT"
          echo "simulation=$(( day * 500 ))-$(( day * 500 + 499 ))" | tee -a "$GITHUB_OUTPUT"

  test:
    name: make ${{ matrix.targets }} TEST_SEED=${{ needs.seeds.outputs.test }}
    needs: seeds
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    strategy:
      fail-fast: false
      matrix:
        targets: [test test-slow, test-live]
    container:
      image: python:3.11-bookworm
      options: --privileged --init --cgroupns=host --shm-size=8g
    env:
      # PYTHONHASHSEED, and the seed of Hypothesis.
      TEST_SEED: ${{ needs.seeds.outputs.test }}
    steps:
      - uses: actions/checkout@v7
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - run: apt-get update && apt-get install -y --no-install-recommends iproute2 strace systemd tmux
      - run: make ${{ matrix.targets }}
      - uses: actions/upload-artifact@v7
        if: failure()
        with:
          name: recordings of ${{ matrix.targets }}
          path: build/recordings

  etcd:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        etcd: [3.4.42, 3.5.37, 3.6.18, 3.7.5]
    container:
      image: python:3.11-bookworm
      options: --privileged --init --cgroupns=host --shm-size=8g
    env:
      ETCD: ${{ matrix.etcd }}
    steps:
      - uses: actions/checkout@v7
      - run: apt-get update && apt-get install -y --no-install-recommends iproute2 strace
      - run: bash .ci/install-etcd "$ETCD"
      - run: make test-etcd-live
      - uses: actions/upload-artifact@v7
        if: failure()
        with:
          name: recordings of etcd ${{ matrix.etcd }}
          path: build/recordings

  kubernetes:
    uses: ./.github/workflows/kubernetes.yml

  simulate:
    name: make simulate SEEDS=${{ needs.seeds.outputs.simulation }}
    needs: seeds
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    env:
      PYTHONHASHSEED: ${{ needs.seeds.outputs.test }}
      SEEDS: ${{ needs.seeds.outputs.simulation }}
    steps:
      - uses: actions/checkout@v7
      - run: make simulate
      - run: make test-rates
        if: ${{ !cancelled() }}
