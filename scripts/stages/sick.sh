# SPDX-License-Identifier: Apache-2.0
# The sick-member stage of scripts/test. Tests/integration/test_sick_member.py says how to run single rows.
# shellcheck shell=bash

# A row mostly waits. More lanes than these would disturb each other's times on two cores.
readonly sick_lane_count=3

sick_lane() { run_suite integration 1500 "${@/#/test_sick_member.}"; }

# sick_rows CLASS…: prints CLASS.TEST for each of their tests.
sick_rows() {
    python3 -B - "$@" <<'END'
import sys, unittest
sys.path.insert(0, "Tests/integration")
import test_sick_member
for name in sys.argv[1:]:
    for test in unittest.defaultTestLoader.getTestCaseNames(getattr(test_sick_member, name)):
        print(f"{name}.{test}")
END
}

# Each sickness of one member against each operation of the others. It measures time, so it runs alone, and only in a long run.
stage_sick-member() {
    local rows row count=0 lanes=() status=0
    rows=$(sick_rows LongTests MemberTests FirstSeedTests) || return 1
    for row in $rows; do
        lanes[count % sick_lane_count]+="$row "
        count=$((count + 1))
    done
    in_parallel sick_lane "${lanes[@]}" || status=1
    sick_lane LargeTests || status=1
    run_suite integration 1500 test_page_findings.SicknessTests || status=1
    return $status
}
