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
    name: make ${{ matrix.target }}
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        # With the job `javascript`, these are the stages of .ci/run.
        target: [test, exhaustive, replays, system-tests]
    # The lab takes programs from Debian, and creates network namespaces and cgroups.
    # The tests keep their data in /dev/shm.
    container:
      image: python:3.11-bookworm
      options: --privileged --init --cgroupns=host --shm-size=8g
    steps:
      - uses: actions/checkout@v7
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - run: apt-get update && apt-get install -y --no-install-recommends iproute2 strace systemd tmux
      - run: make ${{ matrix.target }}
      - uses: actions/upload-artifact@v7
        if: failure()
        with:
          name: recordings of ${{ matrix.target }}
          path: build/recordings

  javascript:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-node@v7
        with:
          node-version: 24
      - run: make check-js

  etcd:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        include:
          - { etcd: 3.4.42, python: "3.11" }
          - { etcd: 3.5.37, python: "3.12" }
          - { etcd: 3.6.18, python: "3.13" }
          - { etcd: 3.7.5, python: "3.14" }
    container:
      image: python:${{ matrix.python }}-bookworm
      options: --privileged --init --cgroupns=host --shm-size=8g
    env:
      ETCD: ${{ matrix.etcd }}
    steps:
      - uses: actions/checkout@v7
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - run: apt-get update && apt-get install -y --no-install-recommends iproute2 strace
      - run: bash .ci/install-etcd "$ETCD"
      - run: make check
      - run: make test-etcd

  kubernetes:
    if: github.ref_type == 'tag'
    uses: ./.github/workflows/kubernetes.yml

  release:
    if: github.ref_type == 'tag'
    needs: [test, javascript, etcd, kubernetes]
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v7
      - run: make dist
      - name: Check that the tag is the version
        run: test -f "dist/etcdscope-${GITHUB_REF_NAME#v}.tar.gz"
      - run: gh release create "$GITHUB_REF_NAME" dist/* deploy/kubeadm/prepare.sh --verify-tag --notes-file CHANGELOG.md
        env:
          GH_TOKEN: ${{ github.token }}

  publish:
    needs: release
    runs-on: ubuntu-24.04
    permissions:
      contents: read
      packages: write
    steps:
      - uses: actions/checkout@v7
      - name: Derive the image's name from the forge and the repository
        run: |
          forge=${GITHUB_SERVER_URL#https://}
          # Enterprise installations have their registry at a subdomain. That of github.com has its own domain.
          if [ "$forge" = github.com ]; then registry=ghcr.io; else registry=containers.$forge; fi
          {
            echo "REGISTRY=$registry"
            echo "IMAGE=$registry/${GITHUB_REPOSITORY,,}"
            echo "VERSION=${GITHUB_REF_NAME#v}"
          } >> "$GITHUB_ENV"
      - name: Log in
        run: |
          docker login "$REGISTRY" --username "$GITHUB_ACTOR" --password-stdin <<< "$TOKEN"
          helm registry login "$REGISTRY" --username "$GITHUB_ACTOR" --password-stdin <<< "$TOKEN"
        env:
          TOKEN: ${{ github.token }}
      - name: Install the emulator that runs the build for arm64
        run: sudo apt-get update && sudo apt-get install -y --no-install-recommends qemu-user-static
      - name: Build, try and push the image for each architecture
        run: |
          for architecture in amd64 arm64; do
            image=$IMAGE:$VERSION-$architecture
            docker build --file deploy/container/Containerfile --platform "linux/$architecture" --tag "$image" \
              --label "org.opencontainers.image.source=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY" .
            docker run --rm --platform "linux/$architecture" "$image" --version | grep -F "$VERSION"
            docker push "$image"
          done
          docker buildx imagetools create --tag "$IMAGE:$VERSION" "$IMAGE:$VERSION"-{amd64,arm64}
      - name: Push the chart, with that image as its default
        run: |
          sed -i "s|^  repository: \"\".*|  repository: $IMAGE|" deploy/helm/etcdscope/values.yaml
          grep -Fx "  repository: $IMAGE" deploy/helm/etcdscope/values.yaml
          helm package deploy/helm/etcdscope
          helm push "etcdscope-$VERSION.tgz" "oci://$IMAGE/charts"

  site:
    needs: release
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: read
      pages: write
      id-token: write
    environment:
      name: github-pages
      url: ${{ steps.deployment.outputs.page_url }}
    steps:
      - uses: actions/checkout@v7
      - uses: actions/configure-pages@v6
        id: pages
      - run: make site
        env:
          SITE_URL: ${{ steps.pages.outputs.base_url }}
      - uses: actions/upload-pages-artifact@v5
        with:
          path: build/site/html
      - uses: actions/deploy-pages@v5
        id: deployment
