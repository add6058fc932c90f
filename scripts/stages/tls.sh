# SPDX-License-Identifier: Apache-2.0
# The tls and tls-load stages of scripts/test: real node processes with TLS.
# shellcheck shell=bash

# tls_tests NAME…: runs the modules Tests/integration/test_tls_NAME.py.
tls_tests() {
    GOFER=$(release_path gofer) PYTHONDONTWRITEBYTECODE=1 timeout 600 python3 Tests/integration/run.py "${@/#/test_tls_}"
}

# These modules mostly wait, so they run at the same time.
stage_tls() {
    local name process processes=() status=0 names=(refusals credentials clients migration chains)
    for name in "${names[@]}"; do
        tls_tests "$name" >"${logs:?}/tls-$name.out" 2>&1 &
        processes+=($!)
    done
    for process in "${processes[@]}"; do wait "$process" || status=1; done
    for name in "${names[@]}"; do cat "$logs/tls-$name.out"; done
    return $status
}

# It uses all the CPU that it gets, so it runs alone.
stage_tls-load() {
    local seconds=3
    [ "${is_long:?}" = no ] || seconds=30
    TLS_LOAD_SECONDS=${TLS_LOAD_SECONDS:-$seconds} tls_tests load
}
