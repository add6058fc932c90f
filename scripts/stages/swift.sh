# SPDX-License-Identifier: Apache-2.0
# Stages of scripts/test that build and test the Swift package.
# shellcheck shell=bash

# Most that a run of the tests may take; 300 are usual for the longest.
swift_seconds=900

# stop_stuck PID: of a run that does not end, shows where each thread of its tests stands, and kills it.
stop_stuck() {
    local pid pids
    mapfile -t pids < <(descendants "$1")
    say "not done after $(patiently "$swift_seconds") s; where it stands:"
    for pid in "${pids[@]}"; do
        case $(tr '\0' ' ' 2>/dev/null <"/proc/$pid/cmdline") in
        *Tests.xctest*) timeout -k 5 120 eu-stack -n 12 -p "$pid" ;;
        esac
    done
    kill -KILL "${pids[@]}" 2>/dev/null # some may have ended
}

# filters_for_failures OUTPUT: a filter cannot match a display name, but it can match the place of the declaration.
filters_for_failures() {
    local name
    sed -nE 's/^[^A-Za-z]*Test (\w+)\(.* failed after.*/\/\1[(]/p' "$1"
    sed -nE 's/^[^A-Za-z]*Test (".*") .*failed after.*/\1/p' "$1" | while read -r name; do
        grep -rnF -B 1 -e "$name" Tests/*Tests | sed -nE 's/^[^ ]*(\/[^/ ]+\.swift)[:-]([0-9]+)[:-] *@Test.*/\1:\2:/p'
    done
}

# swift_tests BUILD-FOLDER OPTION…: runs the test program, and counts. `swift test` would plan the build again, and lock its folder.
# A caller may set swift_test_package to the name of another package that is built there.
swift_tests() {
    local output=$logs/$stage.swift status=0 total failed skipped run
    local program=("$1/${swift_test_package:-goferbroke}PackageTests.xctest" --testing-library swift-testing)
    "${program[@]}" "${@:2}" >"$output" 2>&1 &
    run=$!
    timeout "$(patiently "$swift_seconds")" tail --pid="$run" -f /dev/null || stop_stuck "$run" >>"$output" 2>&1
    wait "$run" || status=1
    cat "$output"
    filters_for_failures "$output" | repeat_each "${program[@]}" --filter
    sed -nE 's/^[^A-Za-z]*Test (.*) skipped(\.|(:.*))$/skipped: \1\3/p' "$output"
    total=$(grep -oE 'Test run with [0-9]+ tests?' "$output" | awk '{ n += $4 } END { print n + 0 }')
    failed=$(grep -cE '^[^A-Za-z]*Test (\w+\(|").* failed after' "$output")
    skipped=$(grep -cE '^[^A-Za-z]*Test (\w+\(|").* skipped' "$output")
    if [ "$total" = 0 ] || { [ $status != 0 ] && [ "$failed" = 0 ]; }; then
        # It broke off: no tests, or a crash, or a sanitizer's report.
        status=1
        failed=$((failed + 1))
        total=$((total > 0 ? total : 1))
    fi
    counted $((total - failed - skipped > 0 ? total - failed - skipped : 0)) "$failed" "$skipped"
    return $status
}

# The targets that Package.swift leaves out here take a third of the time to compile, and most of the time to run.
stage_swift-build() { GOFERBROKE_WITHOUT_SIMULATION_TESTS=1 build_plain --build-tests; }

readonly simulation_tests='GoferBrokeSimulationTests|GoferBrokeKitTests|GoferBrokeMembershipTests.(Cluster|Hardship)Tests'

stage_swift-test() {
    local status=0 skipped=$simulation_tests
    [ "$is_long" = yes ] || skipped+='|sixtyFourNodes'
    [ "$is_long" = no ] || INSTANCE_SEQUENCES=10000 swift_tests "$plain_scratch/release" --filter InstancePropertyTests || status=1
    swift_tests "$plain_scratch/release" --skip "$skipped" || status=1
    return $status
}

stage_swift-build-all() { build_plain --build-tests; }

# These only compute, so their stage can run in an idle lane. There it may have to wait for all other work.
stage_swift-simulations() { GB_TEST_PATIENCE=300 swift_tests "$plain_scratch/release" --filter "$simulation_tests" --skip '[Rr]ealNode'; }

# The tests of the same targets that need real nodes.
stage_swift-real-nodes() { swift_tests "$plain_scratch/release" --filter "($simulation_tests).*[Rr]ealNode"; }

# Without the 64 nodes on one loop: they share the threads that the other tests have, and take minutes there.
# The 260 nodes get a process of their own. Once another test has set a metrics backend, their readings starve all tests.
stage_swift-tsan() {
    export TSAN_OPTIONS=halt_on_error=1
    local options=(--sanitize=thread --disable-build-manifest-caching --scratch-path "$root/.build-tsan" -j "$jobs")
    local status=0
    build_swift --build-tests "${options[@]}" || return 1
    swift_tests "$root/.build-tsan/debug" --filter GoferBrokeTests --skip 'sixtyFourNodes|EventThreadTests' || status=1
    swift_tests "$root/.build-tsan/debug" --filter EventThreadTests || status=1
    return $status
}

stage_gofer() { [ -n "${GOFER:-}" ] || build_swift -c release --product gofer "${swift_options[@]}"; }
