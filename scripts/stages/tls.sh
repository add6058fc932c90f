# SPDX-License-Identifier: Apache-2.0
# The tls and tls-load stages of scripts/test: real node processes with TLS.
# shellcheck shell=bash

# tls_tests NAME…: runs the modules Tests/integration/test_tls_NAME.py.
tls_tests() {
    run_suite integration 600 "${@/#/test_tls_}"
}

# These modules mostly wait, so they run at the same time.
stage_tls() { in_parallel tls_tests refusals credentials clients migration chains; }

# It uses all the CPU that it gets, so it runs alone.
stage_tls-load() {
    local seconds=3
    [ "${is_long:?}" = no ] || seconds=30
    TLS_LOAD_SECONDS=${TLS_LOAD_SECONDS:-$seconds} tls_tests load
}
