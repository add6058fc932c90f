# SPDX-License-Identifier: Apache-2.0
# The stage of scripts/test for deploy/container, and for the slow tests of the systemd watchdog.
# shellcheck shell=bash

# Puts Docker Compose on the PATH, if it is there or micromamba can install it.
find_compose() {
    local folder=${root:?}/.build-compose
    ! docker compose version >/dev/null 2>&1 || return 0
    if [ ! -x "$folder/bin/docker-compose" ]; then
        command -v micromamba >/dev/null || return 1
        say "installing Docker Compose from conda-forge into $folder"
        micromamba create --yes --quiet --prefix "$folder" --override-channels --channel conda-forge docker-compose || return 1
    fi
    PATH=$PATH:$folder/bin
}

# The image gets the executable that the Dockerfile's build stage would build.
stage_container() {
    local gofer
    need_packages "${log:?}" debootstrap iproute2 nftables systemd
    find_compose || say "cannot install Docker Compose; put it or micromamba on the PATH"
    gofer=${GOFER:-$(scripts/package --build-only)} || return 1
    GOFER=$gofer PYTHONDONTWRITEBYTECODE=1 timeout 1800 python3 Tests/integration/run.py test_container test_watchdog test_systemd_files
}
