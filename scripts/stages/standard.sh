# SPDX-License-Identifier: Apache-2.0
# The standard stage of scripts/test: each language's own commands, without options, in a clean clone of HEAD.
# shellcheck shell=bash

# as_newcomer FOLDER COMMAND…: runs it in that folder of the clone, without the settings of scripts/test.
as_newcomer() {
    env -C "$clone/$1" -u GOFER -u GOFERBROKE_WARNINGS_AS_ERRORS -u GB_TEST_LONG -u GB_TEST_SEED -u GB_NODE_LOGS -u CC -u CXX \
        timeout -k 15 3600 "${@:2}"
}

run_standard_cmake() {
    as_newcomer . cmake -S . -B build && as_newcomer . cmake --build build -j "${jobs:?}" &&
        as_newcomer build ctest --output-on-failure --no-tests=error
}

stage_standard() {
    local clone folder status=0
    clone=$(mktemp -d) && git clone --quiet "${root:?}" "$clone" || return 1
    for folder in . Tests/integration sdk/python; do
        check "pytest in $folder" as_newcomer "$folder" pytest || status=1
    done
    check "go test" as_newcomer sdk/go go test ./... || status=1
    check "cmake and ctest" run_standard_cmake || status=1
    check "swift build" as_newcomer . swift build || status=1
    check "swift test" as_newcomer . swift test || status=1
    rm -rf "$clone"
    return $status
}
