# SPDX-License-Identifier: Apache-2.0
# Stages of scripts/test for the subset of Consul's HTTP API.
# shellcheck shell=bash

readonly consul_programs=(consul=1.7.3 traefik=3.7.1 prometheus=2.34.0)

stage_consul-api() {
    local venv=${c_scratch:?}/py-consul
    PATH=$venv/bin:$PATH integration_tests test_consul_dns test_consul test_consul_watches.{WatchTests,PartitionTests} test_consul_registrations.Fields
}

# The PATH is not searched: the comparison is with one version of Consul, and Debian's Prometheus lacks Consul discovery.
install_consul_programs() {
    local folder=$1
    [[ -x $folder/bin/consul && -x $folder/bin/traefik && -x $folder/bin/prometheus ]] && return 0
    command -v micromamba >/dev/null || return 1
    say "installing ${consul_programs[*]} from conda-forge into $folder"
    micromamba create --yes --quiet --prefix "$folder" --override-channels --channel conda-forge "${consul_programs[@]}"
}

tests_with_consul_programs() {
    local folder=${c_scratch:?}/consul
    install_consul_programs "$folder" ||
        say "skipped: cannot install Consul, Traefik and Prometheus; put micromamba on the PATH, and check that it reaches conda-forge"
    GB_CONSUL_PROGRAMS=$folder/bin integration_tests "$@"
}

# Real Consul, Traefik and Prometheus, and 2,000 waiting queries. Only in a long run.
stage_consul() {
    tests_with_consul_programs test_consul_answers test_consul_cluster test_consul_wakes test_consul_programs test_consul_load \
        test_consul_registrations.Compared
}

# The commands of docs/operate/CONSUL-MIGRATION.md, from three Consul servers to three nodes and back. Only in a long run.
stage_consul-migration() { tests_with_consul_programs test_consul_migration_guards test_consul_migration; }
