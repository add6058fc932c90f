# SPDX-License-Identifier: Apache-2.0
# For the tags of scripts/release, runs scripts/package on x86-64 and arm64, and attaches its files to a draft release.
# Started by hand on a branch, it only builds and tests the packages.
name: Release

on:
  push:
    tags: ['v*']
  workflow_dispatch:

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
    # gofer has not run on arm64 yet. Remove this once that job has passed.
    continue-on-error: ${{ endsWith(matrix.runner, '-arm') }}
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
        if: github.ref_type == 'tag'
        run: git show-ref --verify "refs/tags/sdk/go/$GITHUB_REF_NAME" && scripts/release --check "${GITHUB_REF_NAME#v}"
      - run: scripts/test package package-install
      - run: mkdir built && mv dist "built/$RUNNER_ARCH"
      - uses: actions/upload-artifact@v6
        with:
          name: ${{ runner.arch }}
          path: built

  release:
    needs: package
    if: github.ref_type == 'tag'
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v7
        with:
          path: built
          merge-multiple: true
      # Both builds have the Python source distribution and the amalgamation. The last copy stays.
      - name: Join the files under one list of checksums
        run: |
          mkdir dist
          [ -d built/ARM64 ] || echo '::warning::The arm64 job failed, so this release has no arm64 packages.'
          for folder in built/*; do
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
