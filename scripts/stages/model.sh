# SPDX-License-Identifier: Apache-2.0
# The model stage of scripts/test: checks the rules of shared values with spin. Tests/model/README.md describes the searches.
# shellcheck shell=bash

stage_model() {
    local output searches=()
    [ "${is_long:?}" = no ] || searches=(long)
    captured scripts/model "${searches[@]}" && return 0
    sed -nE 's/^FAIL ([^:]+):.*/\1/p' "$output" | repeat_each scripts/model
    return 1
}
