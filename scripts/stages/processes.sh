# SPDX-License-Identifier: Apache-2.0
# Stages of scripts/test that run real node processes.
# shellcheck shell=bash

# Most that the tests with hosts may take; 80 are usual.
readonly hosts_seconds=240

integration_tests() { GOFER=$(release_path gofer) PYTHONDONTWRITEBYTECODE=1 timeout 1200 python3 Tests/integration/run.py "$@"; }

# integration_lane NAME ARGUMENT…: at a lower priority than the tests that measure time
integration_lane() { renice -n 10 -p "$BASHPID" >/dev/null && integration_tests "${@:2}" >"$logs/integration-$1.out" 2>&1; }

# Most modules wait more than they compute, so they run in three lanes. Those that load the CPU or need port 8081 run alone afterwards.
stage_integration() {
    local process processes=() status=0
    local timed=(test_cluster test_life test_refusals) pages=(test_manual test_command_lines)
    local alone=(test_bench test_simulate test_stalled_clients)
    integration_lane pages "${pages[@]}" &
    processes+=($!)
    integration_lane others --except "${timed[@]}" "${pages[@]}" "${alone[@]}" &
    processes+=($!)
    integration_tests "${timed[@]}" || status=1
    for process in "${processes[@]}"; do wait "$process" || status=1; done
    cat "$logs"/integration-{pages,others}.out
    integration_tests "${alone[@]}" || status=1
    return $status
}

# hosts_lane NUMBER CLASS…: in a process of its own, so that what only waits waits at the same time
hosts_lane() {
    local number=$1
    shift
    # On SIGTERM it removes its namespaces; only then it may be killed.
    GOFER=$(release_path gofer) PYTHONDONTWRITEBYTECODE=1 timeout -k 15 "$hosts_seconds" \
        python3 Tests/integration/run.py "${@/#/test_hosts.}" >"$logs/hosts-$number.log" 2>&1
}

# Each node on a host of its own: network namespaces, which need root; where they can't be made each test counts as skipped.
stage_hosts() {
    local class index process processes=() status=0
    local lanes=("SilentHostTests RestartTests" "OneWayTests MeasureTests MoveTests" "PartitionTests StopTests LossTests")
    for class in $(sed -n 's/^class \(.*Tests\)(.*/\1/p' Tests/integration/test_hosts.py); do
        [[ " ${lanes[*]} " == *" $class "* ]] || { say "$class runs in no lane"; status=1; }
    done
    for index in "${!lanes[@]}"; do
        # shellcheck disable=SC2086
        hosts_lane "$index" ${lanes[index]} &
        processes+=($!)
    done
    for process in "${processes[@]}"; do wait "$process" || status=1; done
    cat "$logs"/hosts-[012].log
    return $status
}

# Routers, NAT and DNS in network namespaces. These tests mostly wait, so each class runs in a process of its own, all at once.
# Classes named Slow… run only in a long run.
stage_networks() {
    local module class lane lanes=(test_dns test_dns_hosts) process processes=() lane_logs=() status=0 tries=2 seconds=240
    [ "$is_long" = no ] || tries=20 seconds=900
    for module in test_nat test_network_faults test_networks; do
        for class in $(sed -n 's/^class \(.*Tests\)(.*/\1/p' "Tests/integration/$module.py"); do
            [[ $is_long = no && $class = Slow* ]] || lanes+=("$module.$class")
        done
    done
    for lane in "${lanes[@]}"; do
        lane_logs+=("$logs/networks-$lane.log")
        GOFER=$(release_path gofer) NAT_TRIES=${NAT_TRIES:-$tries} PYTHONDONTWRITEBYTECODE=1 timeout -k 15 "$seconds" \
            python3 Tests/integration/run.py "$lane" >"${lane_logs[-1]}" 2>&1 &
        processes+=($!)
    done
    for process in "${processes[@]}"; do wait "$process" || status=1; done
    cat "${lane_logs[@]}"
    return $status
}

# 256 MB to eight hosts on links of 100 Mbit/s. It measures time, so it runs alone, and only in a long run.
stage_file-spread() { integration_tests test_file_spread; }

# A handler keeps a folder of backends through a burst, a restart, a partition and a rolling restart. Only in a long run.
stage_backend-folder() { integration_tests test_backend_folder; }

# The DNS server with 200 instances, and beside dnsmasq under dnsperf. It measures time, so it runs alone, and only in a long run.
stage_dns-load() { integration_tests test_dns_load; }

# What 10,000 service instances cost. Only in a long run.
stage_catalog-load() {
    local program=$c_scratch/catalog_spread
    build_user && cc -O2 -I include Tests/c/load/catalog_spread.c -L "$c_scratch/user" -lgoferbroke -o "$program" &&
        LD_LIBRARY_PATH=$c_scratch/user "$program" && integration_tests test_catalog_load
}

# Hundreds of processes with TLS. It loads all cores, so it runs alone, and only in a long run.
stage_large-cluster() { integration_tests test_large_cluster; }

# The same for a thousand processes without TLS.
stage_thousand() { integration_tests test_thousand; }

# The recipes of docs/SERVICES.md with real proxies and resolvers. Only in a long run.
stage_service-recipes() {
    local unpacked=$c_scratch/systemd-resolved package
    need_packages "${log:?}" caddy unbound
    # Installing systemd-resolved would replace this machine's resolver, so it is only unpacked.
    if [ ! -x "$unpacked/lib/systemd/systemd-resolved" ] && command -v apt-get >/dev/null; then
        mkdir -p "$unpacked" && (cd "$unpacked" && apt-get download -q libsystemd-shared systemd-resolved) || return 1
        for package in "$unpacked"/*.deb; do dpkg-deb --extract "$package" "$unpacked" || return 1; done
    fi
    SYSTEMD_RESOLVED_ROOT=$unpacked integration_tests test_service_recipes
}

# Each as its README says: against the installed library; the Swift one as a package of its own.
stage_examples() {
    local mode=debug
    [ -d "$c_scratch/installed" ] || stage_c-install || return 1
    [ -x "$(release_path gofer)" ] || stage_gofer || return 1
    cmake -S Examples/c -B "$c_scratch/example" -G Ninja -DCMAKE_C_COMPILER="$CC" -DCMAKE_C_FLAGS=-Werror \
        -DCMAKE_PREFIX_PATH="$c_scratch/installed" && cmake --build "$c_scratch/example" || return 1
    # A debug build reuses the modules of the swift-build stage.
    [ "$is_long" = no ] || mode=release
    build_dependent_package Examples/swift -c "$mode" -j "$jobs" || return 1
    local library
    library=$(find "$c_scratch/installed" -name libgoferbroke.so.0.1 | head -n 1)
    GOFER=$(release_path gofer) C_NODE="$c_scratch/example/node" SWIFT_EXAMPLES=$swift_scratch/$mode \
        GOFERBROKE_LIBRARY="$library" PYTHONDONTWRITEBYTECODE=1 timeout 600 python3 Tests/integration/run.py test_examples
}

# Examples/shop through restarts, scaling and kills. Only in a long run.
stage_shop() {
    cp Package.resolved Examples/shop/prices/ && GOFER=$(release_path gofer) Examples/shop/run --build || return 1
    PRICES=$swift_scratch/debug/Prices STOREFRONT=$c_scratch/storefront GUNICORN=$c_scratch/gunicorn/bin/gunicorn \
        PYTHONPATH=sdk/python/src integration_tests test_shop
}

stage_demo() {
    local obstacle
    GOFER=$(release_path gofer) scripts/demo && GOFER=$(release_path gofer) scripts/demo --secure || return 1
    GOFER=$(release_path gofer) scripts/demo --uses || return 1
    obstacle=$(PYTHONPATH=Tests/integration python3 -B -c 'import network; print(network.obstacle() or "")') || return 1
    if [ -n "$obstacle" ]; then
        say "skipped: scripts/demo --nat: $obstacle"
    else
        GOFER=$(release_path gofer) scripts/demo --nat
    fi
}
