# SPDX-License-Identifier: Apache-2.0
# The soak stage of scripts/test: real nodes under load, operations and faults. Tests/integration/test_soak.py lists its variables.
# shellcheck shell=bash

# A cycle usually takes about four minutes. On SIGTERM the test removes its network namespaces.
stage_soak() {
    SOAK_KEEP=${SOAK_KEEP:-${GB_NODE_LOGS:?}/run} run_suite integration $((900 * ${SOAK_CYCLES:-1})) test_soak
}

# A quarter of an hour of joins and new keys, in which the allocated bytes must stay level.
stage_long-use() {
    run_suite integration $((1800 * (1 + ${LONG_USE_SCALE:-1}))) test_long_use
}
