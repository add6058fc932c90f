# SPDX-License-Identifier: Apache-2.0
# The compat stage of scripts/test: programs and data of the released version must keep working.
# Tests/Compatibility/README.md describes the checks.
# shellcheck shell=bash

# Set by scripts/lib.sh.
: "${root:?}" "${c_scratch:?}" "${swift_scratch:?}" "${swift_options:?}"

readonly released_commit=2b9ccf3
# The sources, library and C example of the release. They never change, so they are built once.
readonly released=$c_scratch/released-$released_commit
readonly compat_scratch=$c_scratch/compat
# Today's library has a prefix of its own, which is rebuilt on each run so that no stale file is tested.
readonly today=$compat_scratch/installed

# install_library SOURCE BUILD PREFIX: builds with the system's compiler, so that abidiff compares like with like.
install_library() {
    env -u CC cmake -S "$1/cmake" -B "$2" &&
        cmake --build "$2" -j "$(nproc)" --target goferbroke goferbroke_static &&
        cmake --install "$2" --prefix "$3"
}

# library_folder PREFIX: the name depends on the distribution.
library_folder() { dirname "$(find "$1" -name libgoferbroke.a)"; }

has_history() { git cat-file -e "$released_commit^{commit}" 2>/dev/null; }

# A Git error, such as a checkout that belongs to another user, must not pass for missing history.
git_works() { [ ! -e .git ] || git rev-parse HEAD >/dev/null; }

build_release() {
    [ ! -e "$released/complete" ] || return 0
    rm -rf "$released" && mkdir -p "$released/source" &&
        git archive "$released_commit" | tar -x -C "$released/source" &&
        install_library "$released/source" "$released/build" "$released/installed" || return 1
    # Linked statically, so that the node cannot pick up today's library by accident.
    gcc -std=c11 -I "$released/installed/include" "$released"/source/Examples/c/*.c \
        "$(library_folder "$released/installed")/libgoferbroke.a" -luv -pthread -o "$released/node" &&
        touch "$released/complete"
}

# prints LINE COMMAND…: the command succeeds, and this is its last line.
prints() {
    local line=$1 output status=0
    shift
    output=$(timeout 360 "$@") || status=$?
    say "$output"
    [ "$status" = 0 ] && [ "${output##*$'\n'}" = "$line" ]
}

# run_c_program PREFIX: builds against the headers and library in PREFIX, then runs with today's library.
run_c_program() {
    gcc -Wall -Wextra -Werror -I "$1/include" Tests/Compatibility/c/compat.c -L "$(library_folder "$1")" -lgoferbroke \
        -o "$compat_scratch/compat" &&
        prints 'compat ok' env LD_LIBRARY_PATH="$(library_folder "$today")" "$compat_scratch/compat"
}

run_c_name_clash() {
    gcc -Wall -Wextra -Werror -I "$today/include" Tests/Compatibility/name-clash/c/main.c \
        "$(library_folder "$today")/libgoferbroke.a" -luv -lcares -lssl -lcrypto -pthread -o "$compat_scratch/name-clash" &&
        prints 'name clash ok' "$compat_scratch/name-clash"
}

abi_changes() {
    abidiff "$@" --no-added-syms --drop-private-types --fail-no-debug-info \
        --hd1 "$released/installed/include" --hd2 "$today/include" \
        "$(library_folder "$released/installed")/libgoferbroke.so" "$(library_folder "$today")/libgoferbroke.so"
}

compare_abi() {
    local suppressions=Tests/Compatibility/abi.suppressions growable
    abi_changes --suppressions "$suppressions" || return 1
    # A suppression hides too much: a changed field of the struct, and a change in any struct that points to it. So the
    # unsuppressed report must also list nothing but new fields of those structs. The grep prints every other line.
    growable=$(sed -n 's/^ *name_regexp = ^\(.*\)\$$/\1/p' "$suppressions")
    ! { abi_changes --leaf-changes-only --no-show-locs || true; } |
        grep -vE -e '^$' -e '^[A-Z][A-Za-z/ ]* summary: ' -e "^'struct $growable' changed:$" -e '^  type size ' \
            -e '^  [0-9]+ data member insertions?:$' -e "^    '.*', at offset [0-9]+ \(in bits\)$"
}

# print_constants PREFIX: the values that PREFIX gives to the enumerators and flags of the release.
print_constants() {
    {
        printf '#include <goferbroke/goferbroke.h>\n#include <stdio.h>\nint main(void) {\n'
        sed -nE 's/^ +(GB_\w+) = .*/\1/p; s/^ +X\((GB_\w+),.*/\1/p; s/^#define (GB_\w+) .*0x.*/\1/p' \
            "$released"/installed/include/goferbroke/*.h | sed 's/.*/printf("& %lld\\n", (long long)&);/'
        printf '}\n'
    } | gcc -x c -I "$1/include" -o "$compat_scratch/constants" - && "$compat_scratch/constants"
}

# abidiff does not see macros, or anonymous enums that are stored in integer fields.
compare_constants() {
    print_constants "$released/installed" >"$compat_scratch/constants-released" &&
        grep -q '^GB_ACT_DEAD ' "$compat_scratch/constants-released" &&
        print_constants "$today" >"$compat_scratch/constants-today" &&
        diff "$compat_scratch"/constants-{released,today}
}

# run_swift_program PACKAGE PRODUCT LINE: a debug build, which reuses the modules of the swift-build stage.
run_swift_program() {
    GOFERBROKE_PATH=$root build_dependent_package "$1" --product "$2" && prints "$3" "$swift_scratch/debug/$2"
}

stage_compat() {
    local status=0 released_node=
    rm -rf "$compat_scratch"
    install_library "$root" "$c_scratch/user" "$today" || return 1
    swift build --product gofer "${swift_options[@]}" || return 1

    git_works || return 1
    if has_history; then
        build_release || return 1
        released_node=$released/node
        check "C program built with the released headers" run_c_program "$released/installed" || status=1
        check "ABI of the shared library" compare_abi || status=1
        check "values of the public constants" compare_constants || status=1
    else
        say "skipped: the released C binary and the ABI comparison need commit $released_commit, which this checkout lacks"
        counted 0 0 3
    fi
    check "C program built with today's headers" run_c_program "$today" || status=1
    check "C program that defines link_open" run_c_name_clash || status=1
    check "Swift program" run_swift_program Tests/Compatibility/swift Compat 'compat ok' || status=1
    check "Swift program that defines link_open" \
        run_swift_program Tests/Compatibility/name-clash/swift NameClash 'name clash ok' || status=1
    GOFER=$swift_scratch/debug/gofer RELEASED_C_NODE=$released_node PYTHONDONTWRITEBYTECODE=1 \
        timeout 600 python3 Tests/integration/run.py test_compatibility || status=1
    return $status
}
