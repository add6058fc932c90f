# SPDX-License-Identifier: Apache-2.0
# Stages of scripts/test that build and test the Swift package.
# shellcheck shell=bash

# Most that a run of `swift test` may take, its build included; 300 are usual for the longest.
readonly swift_seconds=900

# stop_stuck PID: of a run that does not end, shows where each thread of its tests stands, and kills it.
stop_stuck() {
    local pid pids
    mapfile -t pids < <(descendants "$1")
    say "not done after $swift_seconds s; where it stands:"
    for pid in "${pids[@]}"; do
        case $(tr '\0' ' ' 2>/dev/null <"/proc/$pid/cmdline") in
        *swiftpm-testing-helper* | *Tests.xctest*) timeout -k 5 120 eu-stack -n 12 -p "$pid" ;;
        esac
    done
    kill -KILL "${pids[@]}" 2>/dev/null # some may have ended
}

# swift_tests OPTION…: runs `swift test`, and counts. A run with failures still lists each test.
swift_tests() {
    local output=$logs/$stage.swift status=0 total failed skipped run
    swift test --disable-xctest "$@" >"$output" 2>&1 &
    run=$!
    timeout "$swift_seconds" tail --pid="$run" -f /dev/null || stop_stuck "$run" >>"$output" 2>&1
    wait "$run" || status=1
    cat "$output"
    total=$(grep -oE 'Test run with [0-9]+ tests?' "$output" | awk '{ n += $4 } END { print n + 0 }')
    failed=$(grep -cE '^[^A-Za-z]*Test [^r].* failed after' "$output")
    skipped=$(grep -cE '^[^A-Za-z]*Test [^r].* skipped' "$output")
    if [ "$total" = 0 ] || { [ $status != 0 ] && [ "$failed" = 0 ]; }; then
        # It broke off: no tests, or a crash, or a sanitizer's report.
        status=1
        failed=$((failed + 1))
        total=$((total > 0 ? total : 1))
    fi
    counted $((total - failed - skipped > 0 ? total - failed - skipped : 0)) "$failed" "$skipped"
    return $status
}

# The compiler is about a tenth faster with the allocator that `gofer` needs anyway.
build_swift() { LD_PRELOAD=libmimalloc.so swift build "$@" -j "$jobs" "${swift_options[@]}"; }

stage_swift-build() { build_swift --build-tests; }

stage_swift-test() {
    local status=0 large=(--skip sixtyFourNodes) computing='GoferBrokeSimulationTests|GoferBrokeMembershipTests|GoferBrokeConfigurationTests'
    [ "$is_long" = no ] || large=()
    # Tests that only compute would hold the process's threads for minutes, while the others wait in real time.
    swift_tests "${swift_options[@]}" -j "$jobs" --skip "$computing|GoferBrokeKitTests(?!.*RealNode)" "${large[@]}" || status=1
    swift_tests "${swift_options[@]}" --skip-build --filter GoferBrokeKitTests --skip RealNode || status=1
    swift_tests "${swift_options[@]}" --skip-build --filter "$computing" || status=1
    return $status
}

# Without the 64 nodes on one loop: they share the threads that the other tests have, and take minutes there.
stage_swift-tsan() {
    export TSAN_OPTIONS=halt_on_error=1
    local options=(--sanitize=thread --disable-build-manifest-caching --scratch-path "$root/.build-tsan" -j "$jobs")
    # Apart from the tests, because the first build can take all their time.
    swift build --build-tests "${options[@]}" && swift_tests "${options[@]}" --skip-build --filter GoferBrokeTests --skip sixtyFourNodes
}

stage_gofer() { build_swift -c release --product gofer; }
