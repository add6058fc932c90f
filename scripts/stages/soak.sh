# SPDX-License-Identifier: Apache-2.0
# The soak stage of scripts/test: real nodes under load, operations and faults. Tests/integration/test_soak.py lists its variables.
# shellcheck shell=bash

# A cycle usually takes about four minutes. On SIGTERM the test removes its network namespaces.
stage_soak() {
    rm -rf "${logs:?}/soak"
    GOFER=${GOFER:-$(release_path gofer)} SOAK_KEEP=${SOAK_KEEP:-$logs/soak} PYTHONDONTWRITEBYTECODE=1 \
        timeout -k 15 $((900 * ${SOAK_CYCLES:-1})) python3 Tests/integration/run.py test_soak
}
