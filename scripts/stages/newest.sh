# SPDX-License-Identifier: Apache-2.0
# Stages of scripts/test that run the tests of other stages with newer tools and libraries, from conda-forge.
# shellcheck shell=bash

# These are pinned so that a new release cannot fail CI. Raise them when the stage "newest" has passed with later ones.
readonly new_python_packages=(python=3.15.1 'python_abi=3.15=*_cp315' libuv=1.52.1 openssl=3.6.5)

# These have only lower bounds, without which the solver may silently choose an old release to avoid a conflict.
# Python and CMake have a folder of their own, because they are built with an older OpenSSL.
readonly newest_c_packages=('gcc>=16.2' 'go-nocgo>=1.26' 'libuv>=1.52' 'c-ares>=1.34.8' 'openssl>=4')
readonly newest_python_packages=('python>=3.15' 'cmake>=4.4')

# install_from_conda_forge FOLDER PACKAGE…: replaces the folder.
install_from_conda_forge() {
    say "installing ${*:2} from conda-forge into $1"
    rm -rf "$1"
    micromamba create --yes --quiet --prefix "$1" --override-channels --channel conda-forge "${@:2}" ||
        die "cannot install ${*:2}; check that micromamba reaches conda-forge"
}

has_micromamba_or_skip() {
    ! command -v micromamba >/dev/null || return 0
    say "skipped: all tests, because micromamba is not on the PATH"
    counted 0 0 1
    return 1
}

# expect_version FOLDER PACKAGE VERSION: fails unless that is the version which micromamba has installed there.
expect_version() {
    compgen -G "$1/conda-meta/$2-$3-*.json" >/dev/null || die "the tests would use $2 \"$3\" instead of the release in $1"
    say "newest: $2 $3"
}

# expect_loaded FOLDER PACKAGE…: the same for the versions with which the Python package runs.
expect_loaded() {
    local name
    for name in "${@:2}"; do
        expect_version "$1" "$name" "$("${sdk_venv:?}/bin/python" scripts/newest/loaded-version "$name")"
    done
}

# make_sdk_venv PYTHON-FOLDER SCRATCH-FOLDER: makes sdks/venv in the scratch folder.
make_sdk_venv() { PATH=$1/bin:$PATH c_scratch=$2 need_scikit_build_core; }

# The tests mostly wait, so several processes share the modules.
python_tests_in_lanes() {
    local modules index lanes=()
    mapfile -t modules < <(basename -s .py sdk/python/tests/test*.py)
    for index in "${!modules[@]}"; do lanes[index % 3]+=" -k ${modules[index]}.*"; done
    in_parallel python_tests "${lanes[@]}"
}

# Only the extension is compiled again. It uses the library of sdks-build, which loads the newer libuv and OpenSSL.
stage_new-python() {
    local folder=${c_scratch:?}/new-python
    local sdk_venv=$folder/sdks/venv
    if ! grep -qsxF "${new_python_packages[*]}" "$folder/packages"; then
        has_micromamba_or_skip || return 0
        rm -rf "$folder"
        install_from_conda_forge "$folder/python" "${new_python_packages[@]}"
        say "${new_python_packages[*]}" >"$folder/packages"
    fi
    make_sdk_venv "$folder/python" "$folder"
    use_sdk_library
    GOFER=$(optimised_gofer)
    export CC=gcc GOFER
    is_long=no install_python_package && expect_loaded "$folder/python" python libuv openssl && python_tests_in_lanes
}

# copy_gofer FOLDER: FOLDER/run starts the executable with all of its libraries except glibc's, so it works in another root.
copy_gofer() {
    mkdir -p "$1" && cp "$(optimised_gofer)" "$1/gofer" || return 1
    ldd "$(optimised_gofer)" | awk '$2 == "=>" && $1 !~ /^lib(c|m|dl|rt|pthread|resolv|util)\.so/ { print $3 }' |
        xargs -r cp -t "$1" || return 1
    printf '#!/bin/sh\nLD_LIBRARY_PATH=%q exec %q "$@"\n' "$1" "$1/gofer" >"$1/run" && chmod +x "$1/run"
}

# The tests of C, Go and Python on Debian 13. Each run installs and builds everything again, so that it gets new releases.
stage_newest() {
    local folder=${root:?}/.build-newest
    has_micromamba_or_skip || return 0
    rm -rf "$folder"
    install_from_conda_forge "$folder/c" "${newest_c_packages[@]}"
    install_from_conda_forge "$folder/python" "${newest_python_packages[@]}"
    make_sdk_venv "$folder/python" "$folder/build"
    copy_gofer "$folder/gofer" || return 1
    scripts/newest/in-debian-13 "GB_TEST_SEED=$GB_TEST_SEED" \
        scripts/newest/run-stages c-build sdks-build versions c-unit c-install sdks go-vendor
}
