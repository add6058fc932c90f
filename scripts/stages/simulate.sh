# SPDX-License-Identifier: Apache-2.0
# Stages of scripts/test that run the simulator.
# shellcheck shell=bash

# Costs that are the same in each run, against Tests/c/costs/expected.txt.
stage_costs() { GOFER=$(release_path gofer) scripts/costs; }

# Random clusters with random faults, half of the seeds in each of two processes, and printed scenarios that failed once. A failure prints
# its seed and its scenario.
stage_simulate() {
    local first half status=0 output
    first=$swarm_first
    half=$((swarm_seeds / 2))
    local gofer
    gofer=$(release_path gofer)
    "$gofer" simulate swarm --keep-going --seeds "$first..$((first + half - 1))" >"$logs/swarm-1.log" 2>&1 &
    local other=$!
    "$gofer" simulate swarm --keep-going --seeds "$((first + half))..$((first + swarm_seeds - 1))" >"$logs/swarm-2.log" 2>&1 || status=1
    wait "$other" || status=1
    replay_regressions || status=1
    cat "$logs/swarm-1.log" "$logs/swarm-2.log"
    output=$(cat "$logs/swarm-1.log" "$logs/swarm-2.log")
    # "N seeds, N failed" of each; one that broke off has none.
    counted_seeds "$output" || status=1
    # 64 nodes under load that lose a link each second: it fails where changes come late.
    [ "$is_long" = no ] || check link-churn timeout 300 "$gofer" simulate link-churn --duration 5s || status=1
    return $status
}

# Shows that the swarm finds each planted bug. It needs a release build of its own.
stage_planted() { scripts/planted; }

# Scenarios that went wrong once.
replay_regressions() {
    local file good=0 bad=0
    for file in Tests/GoferBrokeSimulationTests/Regressions/*.scenario; do
        if timeout 120 "$(release_path gofer)" simulate replay "$file" >"$logs/replay.log" 2>&1; then
            good=$((good + 1))
        else
            bad=$((bad + 1))
            printf '%s:\n' "$file"
            tail -n 5 "$logs/replay.log"
        fi
    done
    counted $good $bad 0
    [ $bad = 0 ] && [ $good != 0 ]
}

# counted_seeds OUTPUT: counts the seeds of both processes
counted_seeds() {
    local ran failed
    ran=$(grep -oE '^[0-9]+ seeds, [0-9]+ failed' <<<"$1" | awk '{ n += $1; f += $3 } END { print n + 0, f + 0 }')
    failed=${ran#* } ran=${ran% *}
    [ "$ran" = "$swarm_seeds" ] || { counted 0 1 0; return 1; }
    counted $((ran - failed)) "$failed" 0
    [ "$failed" = 0 ]
}
