# SPDX-License-Identifier: Apache-2.0
# For the tags of scripts/release, runs scripts/package on x86-64 and arm64, and attaches its files to a draft release.
name: Release

on:
  push:
    tags: ['v*']

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  package:
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 60
    container:
      image: swift:6.3-bookworm
      # The packages are installed in a chroot to test them.
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # with all tags
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: scripts/setup
      - name: Both tags were pushed, and they are the version of the sources
        run: git show-ref --verify "refs/tags/sdk/go/$GITHUB_REF_NAME" && scripts/release --check "${GITHUB_REF_NAME#v}"
      - run: scripts/test package package-install
      - uses: actions/upload-artifact@v6
        with:
          name: ${{ runner.arch }}
          path: dist

  release:
    needs: package
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v7
        with:
          path: built
      # Both builds have the Python source distribution and the amalgamation. The last copy stays.
      - name: Join the files under one list of checksums
        run: |
          mkdir dist
          for folder in built/ARM64 built/X64; do
            (cd "$folder" && sha256sum --check SHA256SUMS)
            cp "$folder"/* dist
          done
          cd dist && sha256sum -- *.deb *.tar.gz *.whl >SHA256SUMS
      - run: >
          gh release create "$GITHUB_REF_NAME" dist/* --draft --verify-tag
          --title "GoferBroke ${GITHUB_REF_NAME#v}" --notes "See CHANGELOG.md."
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
