# Real kubeadm nodes: runs nightly, and before a release.
name: Kubernetes

on:
  workflow_call:

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  kubeadm:
    name: make test-kubernetes NODES=${{ matrix.nodes }}
    strategy:
      fail-fast: false
      matrix:
        nodes: [1, 3]
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    container:
      image: python:3.11-bookworm
      options: --privileged --init --cgroupns=host --tmpfs /dev/shm:exec,size=8g
    steps:
      - uses: actions/checkout@v7
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - run: apt-get update && apt-get install -y --no-install-recommends iproute2 procps
      - run: make test-kubernetes NODES=${{ matrix.nodes }}
      - uses: actions/upload-artifact@v7
        if: failure()
        with:
          name: logs with NODES=${{ matrix.nodes }}
          path: build/kubernetes
