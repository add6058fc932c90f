# SPDX-License-Identifier: Apache-2.0
# The kubernetes stage of scripts/test long: an API server validates deploy/kubernetes, and its containers run in network namespaces.
# shellcheck shell=bash

readonly kubernetes_version=1.34.3

# Puts kube-apiserver, kubectl and etcd on the PATH, if they are there or micromamba can install them.
find_kubernetes() {
    local folder=${root:?}/.build-kubernetes
    ! hash kube-apiserver kubectl etcd 2>/dev/null || return 0
    if [ ! -x "$folder/bin/kube-apiserver" ]; then
        command -v micromamba >/dev/null || return 1
        say "installing Kubernetes $kubernetes_version and etcd from conda-forge into $folder"
        micromamba create --yes --quiet --prefix "$folder" --override-channels --channel conda-forge \
            "kubernetes-server=$kubernetes_version" "kubernetes-client=$kubernetes_version" etcd || return 1
    fi
    PATH=$folder/bin:$PATH
}

stage_kubernetes() {
    local python=python3
    # Only Debian's Python sees python3-yaml, and another one may come first on the PATH.
    "$python" -c 'import yaml' 2>/dev/null || python=/usr/bin/python3
    find_kubernetes || say "skipped: cannot install Kubernetes; put micromamba, or kube-apiserver, kubectl and etcd, on the PATH"
    run_suite integration 1800 test_kubernetes_api test_kubernetes_pods
}
