# SPDX-License-Identifier: Apache-2.0
# The stages of `scripts/test quick`. An area is a layer of the C core or a Swift module.
# shellcheck shell=bash

# Set by scripts/lib.sh.
: "${swift_scratch:?}" "${swift_options:?}"

readonly slow_list=Tests/slow.txt
# Empty: all areas.
quick_area=

c_areas() { basename -a Tests/c/unit/*/; }
swift_areas() { basename -a -s Tests Tests/*Tests; }

# choose_quick_area NAME: sets the caller's plan. A Swift module's name may lack the prefix GoferBroke, and its capitals.
choose_quick_area() {
    # shellcheck disable=SC2034
    if quick_area=$(c_areas | grep -xF -e "$1"); then
        plan=(c-unit)
    elif quick_area=$(swift_areas | grep -ixF -e "$1" -e "GoferBroke$1"); then
        plan=(swift-quick)
    else
        refuse "unknown area \"$1\"; the areas are $({ c_areas && swift_areas; } | paste -sd ' ')"
    fi
}

# slow_tests KIND: a regular expression for the tests of that kind in the list of slow ones.
slow_tests() { sed -n "s/^$1 //p" "$slow_list" | paste -sd '|'; }

# It has a debug build of its own, which compiles only the files that a change affects.
# One target at a time, because tests that only compute would starve those that wait in real time.
stage_swift-quick() {
    local areas=("$quick_area") area status=0
    [ -n "$quick_area" ] || mapfile -t areas < <(swift_areas)
    build_swift --build-tests "${swift_options[@]}" || return 1
    for area in "${areas[@]}"; do
        swift_tests "$swift_scratch/debug" --filter "^${area}Tests\\." --skip "$(slow_tests swift)" || status=1
    done
    return $status
}
