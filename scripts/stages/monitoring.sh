# SPDX-License-Identifier: Apache-2.0
# Stages of scripts/test for monitoring.
# shellcheck shell=bash

# Set by scripts/lib.sh.
: "${c_scratch:?}"

# These modules mostly wait, so they run in three lanes. GB_OTLP_PYTHON has OpenTelemetry's protocol definitions.
stage_monitoring() {
    GB_OTLP_PYTHON=$c_scratch/opentelemetry/bin/python \
        in_parallel integration_tests "test_doctor test_https" "test_http test_page" \
        "test_metrics test_otlp test_page_findings.FindingsTests test_page_findings.LinkTests"
}
