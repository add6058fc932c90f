# SPDX-License-Identifier: Apache-2.0
# The stages of `scripts/test quick`. An area is a layer of the C core or a Swift module.
# shellcheck shell=bash

# Set by scripts/lib.sh.
: "${c_scratch:?}" "${swift_options:?}"

readonly slow_list=Tests/slow.txt
# Empty: all areas.
quick_area=

c_areas() { basename -a Tests/c/unit/*/; }
swift_areas() { basename -a -s Tests Tests/*Tests; }

# choose_quick_area NAME: sets the caller's plan. A Swift module's name may lack the prefix GoferBroke, and its capitals.
choose_quick_area() {
    # shellcheck disable=SC2034
    if quick_area=$(c_areas | grep -xF -e "$1"); then
        plan=(packages c-quick)
    elif quick_area=$(swift_areas | grep -ixF -e "$1" -e "GoferBroke$1"); then
        plan=(packages swift-quick)
    else
        refuse "unknown area \"$1\"; the areas are $({ c_areas && swift_areas; } | paste -sd ' ')"
    fi
}

# slow_tests KIND: a regular expression for the tests of that kind that only the gate runs.
slow_tests() { sed -n "s/^$1 //p" "$slow_list" | paste -sd '|'; }

# Most tests with sockets wait more than they compute, so each test gets a process, and several share a core.
quick_unit() {
    local width=${jobs:?}
    [[ " ${system_tests[*]:?} " != *" $1 "* ]] || width=$((jobs * 4))
    export c_scratch
    export -f run_unit counted
    # shellcheck disable=SC2016
    "$c_scratch/quick/$1" --list | grep -vE "^($(slow_tests c))" |
        xargs -r -n 1 -P "$width" "$BASH" -c 'run_unit quick "$0 $1"' "$1"
}

stage_c-quick() {
    local areas=("$quick_area") area status=0
    [ -n "$quick_area" ] || mapfile -t areas < <(c_areas)
    configure quick -DCMAKE_BUILD_TYPE=Debug -DCMAKE_C_FLAGS=-O1 &&
        cmake --build "$c_scratch/quick" --target "${areas[@]/#/test_}" || return 1
    for area in "${areas[@]}"; do quick_unit "test_$area" || status=1; done
    return $status
}

# One target at a time, because tests that only compute would starve those that wait in real time.
stage_swift-quick() {
    local areas=("$quick_area") area status=0
    [ -n "$quick_area" ] || mapfile -t areas < <(swift_areas)
    stage_swift-build || return 1
    for area in "${areas[@]}"; do
        swift_tests "${swift_options[@]}" --skip-build --filter "^${area}Tests\\." --skip "$(slow_tests swift)" || status=1
    done
    return $status
}
