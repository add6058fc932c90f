# SPDX-License-Identifier: Apache-2.0
# The docs stage of scripts/test: builds the DocC site, compiles each step of its tutorial, and runs the last one.
# shellcheck shell=bash

# Set by scripts/lib.sh.
: "${root:?}"

readonly tutorial_code=$root/Sources/GoferBroke/GoferBroke.docc/Tutorial/Code
readonly tutorial_package=$root/.build-docs/tutorial

# build_tutorial_step FILE: in a package with the tutorial's own manifest, which expects the checkout beside it.
build_tutorial_step() {
    mkdir -p "$tutorial_package/Sources/Shop" &&
        sed 's|path: "../goferbroke"|path: "../.."|' "$tutorial_code/manifest.swift" >"$tutorial_package/Package.swift" &&
        cp "$1" "$tutorial_package/Sources/Shop/Shop.swift" &&
        build_dependent_package "$tutorial_package" --product Shop
}

run_tutorial() {
    timeout 120 "$(plain_path Shop)" >"$tutorial_package/output.txt" &&
        diff -u "$tutorial_code/output.txt" "$tutorial_package/output.txt"
}

stage_docs() {
    local file
    check "DocC site without warnings" scripts/docs || return 1
    for file in "$tutorial_code"/step-*.swift; do
        check "tutorial: ${file##*/} compiles" build_tutorial_step "$file" || return 1
    done
    check "tutorial: the last step prints the output shown" run_tutorial
}
