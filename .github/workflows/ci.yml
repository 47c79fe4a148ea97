name: CI

on:
  push:
    branches: [main]
    tags: ["v*"]
  pull_request:

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    # The lab takes programs from Debian, and creates network namespaces and cgroups.
    # The tests keep their data in /dev/shm.
    container:
      image: python:3.11-bookworm
      options: --privileged --init --cgroupns=host --shm-size=8g
    steps:
      - uses: actions/checkout@v4
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: apt-get update && apt-get install -y --no-install-recommends iproute2 strace systemd tmux
      - run: bash .ci/run
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: recordings
          path: build/recordings

  etcd:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        include:
          - { etcd: 3.4.42, python: "3.11" }
          - { etcd: 3.5.33, python: "3.12" }
          - { etcd: 3.6.14, python: "3.13" }
          - { etcd: 3.7.1, python: "3.14" }
    container:
      image: python:${{ matrix.python }}-bookworm
      options: --privileged --init --cgroupns=host --shm-size=8g
    env:
      ETCD: ${{ matrix.etcd }}
    steps:
      - uses: actions/checkout@v4
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: apt-get update && apt-get install -y --no-install-recommends iproute2 strace
      - run: bash .ci/install-etcd "$ETCD"
      - run: make check
      - run: make test-etcd

  release:
    if: github.ref_type == 'tag'
    needs: [test, etcd]
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v4
      - run: make dist
      - name: Check that the tag is the version
        run: test -f "dist/etcdscope-${GITHUB_REF_NAME#v}.tar.gz"
      - run: gh release create "$GITHUB_REF_NAME" dist/* --verify-tag --notes-file CHANGELOG.md
        env:
          GH_TOKEN: ${{ github.token }}
