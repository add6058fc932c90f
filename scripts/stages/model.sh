# SPDX-License-Identifier: Apache-2.0
# The model stage of scripts/test: checks the rules of shared values with spin. Tests/model/README.md describes the searches.
# shellcheck shell=bash

stage_model() {
    if [ "${is_long:?}" = yes ]; then
        scripts/model long
    else
        scripts/model
    fi
}
