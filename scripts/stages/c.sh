# SPDX-License-Identifier: Apache-2.0
# Stages of scripts/test that build and test the C library.
# shellcheck shell=bash

# configure FOLDER OPTION…: of the C core
configure() {
    local folder=$1
    shift
    cmake -S cmake -B "$c_scratch/$folder" -G Ninja -DCMAKE_C_COMPILER="$CC" -DGB_WERROR="${GOFERBROKE_WARNINGS_AS_ERRORS:?}" "$@"
}

# run_unit FOLDER PROGRAM…: runs test programs, each perhaps with names of tests behind it, and counts their tests
run_unit() {
    local folder=$1 program output status=0 words seconds=600
    shift
    # The engine's tests alone compute for several minutes in an emulator.
    [ -z "${GB_TEST_EMULATOR:-}" ] || seconds=1500
    for program in "$@"; do
        read -ra words <<<"$program"
        output=$(timeout "$(patiently "$seconds")" ${GB_TEST_EMULATOR:+"$GB_TEST_EMULATOR"} "$c_scratch/$folder/${words[0]}" "${words[@]:1}" 2>&1) || status=1
        printf '%s: %s\n' "$program" "$output"
        # "N passed, N failed" of the program itself; one that broke off has none and counts as failed.
        if [[ $output =~ ([0-9]+)\ passed,\ ([0-9]+)\ failed ]]; then
            counted "${BASH_REMATCH[1]}" "${BASH_REMATCH[2]}" 0
        else
            status=1
            counted 0 1 0
            repeat_with ${GB_TEST_EMULATOR:+"$GB_TEST_EMULATOR"} "$c_scratch/$folder/${words[0]}" "${words[@]:1}"
        fi
        [[ $output != *FAILED* ]] ||
            sed -nE 's/^FAILED ([^ ]+).*/\1/p' <<<"$output" | repeat_each ${GB_TEST_EMULATOR:+"$GB_TEST_EMULATOR"} "$c_scratch/$folder/${words[0]}"
    done
    return $status
}

unit_programs() { (cd "$c_scratch/$1" && compgen -G 'test_*[a-z]' | grep -v '\.' | sort); }

# The test programs of the layers that use threads, sockets and files. The CMake target system_tests builds them.
readonly system_tests=(test_runtime test_tls test_net test_store test_monitor test_node test_api)

build_asan() { configure asan -DGB_SANITIZE=address,undefined && cmake --build "$c_scratch/asan"; }

build_tsan() { configure tsan -DGB_SANITIZE=thread && cmake --build "$c_scratch/tsan" --target system_tests; }

# build_user TARGET…: the build that users make, with the system's compiler and generator.
build_user() {
    env -u CC cmake -S cmake -B "$c_scratch/user" -DGB_WERROR="${GOFERBROKE_WARNINGS_AS_ERRORS:?}" &&
        cmake --build "$c_scratch/user" -j "$jobs" --target "$@"
}

stage_c-build() { build_user all; }

# run_area AREA: most tests with sockets wait more than they compute, so several processes share them.
run_area() {
    local names index shares=() width=$jobs
    [[ " ${system_tests[*]} " != *" test_$1 "* ]] || width=4
    mapfile -t names < <("$c_scratch/user/test_$1" --list | grep -vE "^($(slow_tests c))")
    [ ${#names[@]} -gt 0 ] || die "test_$1 lists no test"
    for index in "${!names[@]}"; do shares[index % width]+=" ${names[index]}"; done
    say "running ${#names[@]} tests of $1"
    in_parallel run_share "${shares[@]/#/test_$1}"
}

# run_share PROGRAM TEST…: each in a process of its own, so that a crash names its test. It prints only those that fail.
run_share() {
    local name text passed=0 status=0
    for name in "${@:2}"; do
        if text=$(run_unit user "$1 $name"); then
            passed=$((passed + 1))
        else
            say "$text"
            status=1
        fi
    done
    counted $passed 0 0
    return $status
}

# The library as users get it. The stages c-asan and c-asan-pure run these tests again with sanitizers, and the slow ones.
stage_c-unit() {
    local areas=("$quick_area") area status=0
    [ -n "$quick_area" ] || mapfile -t areas < <(c_areas)
    has_passed c-build || build_user "${areas[@]/#/test_}" || return 1
    for area in "${areas[@]}"; do run_area "$area" || status=1; done
    return $status
}

# The tests of c-asan and c-tsan depend on real time, but their builds can overlap with other work.
stage_sanitizers-build() { build_asan && build_tsan; }

# run_asan PROGRAM…
run_asan() { ASAN_OPTIONS=detect_leaks=1:strict_string_checks=1 UBSAN_OPTIONS=print_stacktrace=1 run_unit asan "$@"; }

stage_c-asan() { run_asan "${system_tests[@]}"; }

# The layers below runtime only compute, so their stage can run in an idle lane. There it may have to wait for all other work.
stage_c-asan-pure() {
    local pure
    mapfile -t pure < <(unit_programs asan | grep -vxFf <(printf '%s\n' "${system_tests[@]}"))
    GB_TEST_PATIENCE=360 run_asan "${pure[@]}"
}

stage_c-tsan() {
    run_unit tsan "${system_tests[@]}"
}

# The linker refuses undefined symbols in the shared library, so this also shows that nothing needs OpenSSL.
check_without_tls() {
    configure without-tls -DGB_TLS=OFF -DCMAKE_BUILD_TYPE=Debug -DCMAKE_DISABLE_FIND_PACKAGE_OpenSSL=ON --no-warn-unused-cli &&
        cmake --build "$c_scratch/without-tls" --target goferbroke system_tests &&
        run_unit without-tls "test_tls tls_text."
}

# The installed package used from outside, and the library inside a host (Tests/c/host).
# A long run also runs all unit tests through ctest.
stage_c-install() {
    local tests=(--exclude-regex '^unit_')
    [ "$is_long" = no ] || tests=()
    ctest --test-dir "$c_scratch/user" --output-on-failure --no-tests=error "${tests[@]}" || return 1
    scripts/symbols "$c_scratch/user/libgoferbroke.a" || return 1
    check_without_tls
}
