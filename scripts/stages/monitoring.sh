# SPDX-License-Identifier: Apache-2.0
# Stages of scripts/test for monitoring.
# shellcheck shell=bash

# Set by scripts/lib.sh.
: "${c_scratch:?}"

# Installs OpenTelemetry's protocol definitions, and tells Tests/integration/test_otlp.py which Python has them.
need_opentelemetry_proto() {
    need_pip_package "$c_scratch/opentelemetry" opentelemetry-proto 1.46.2
    GB_OTLP_PYTHON=$(realpath "$c_scratch/opentelemetry")/bin/python
    export GB_OTLP_PYTHON
}

# These modules mostly wait, so they run in three lanes.
stage_monitoring() {
    local index modules process processes=() status=0 lanes=("test_doctor test_https" "test_http test_page" "test_metrics test_otlp")
    need_opentelemetry_proto
    for index in "${!lanes[@]}"; do
        read -ra modules <<<"${lanes[index]}"
        integration_tests "${modules[@]}" >"${logs:?}/monitoring-$index.out" 2>&1 &
        processes+=($!)
    done
    for process in "${processes[@]}"; do wait "$process" || status=1; done
    for index in "${!lanes[@]}"; do cat "$logs/monitoring-$index.out"; done
    return $status
}
