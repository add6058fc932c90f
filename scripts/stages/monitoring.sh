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
