# SPDX-License-Identifier: Apache-2.0
# Stages of scripts/test for the Go and Python packages in sdk/, and for the conformance suite.
# shellcheck shell=bash

# Set by scripts/lib.sh.
: "${c_scratch:?}"

readonly sdk_scratch=$c_scratch/sdks
readonly go_modules=(sdk/go Tests/conformance/drivers/go Benchmarks/sdks/go)

# Lets cgo and the programs that it links find the library that build_sdks installs. Without the tag, Go would
# compile the C core again for each set of flags.
use_sdk_library() {
    local folder
    folder=$(library_folder "$sdk_scratch/installed")
    export PKG_CONFIG_PATH=$folder/pkgconfig LD_LIBRARY_PATH=$folder GOFLAGS=-tags=goferbroke_installed
}

install_sdk_library() {
    rm -rf "$sdk_scratch"
    build_user && cmake --install "$c_scratch/user" --prefix "$sdk_scratch/installed" && use_sdk_library
}

# go_in FOLDER ARGUMENT…: every caller passes -race, so that all share one set of compiled packages.
go_in() { (cd "$1" && go "${@:2}"); }

is_go_formatted() { ! gofmt -l "${go_modules[@]}" 2>&1 | grep .; }

# The gate links the library that is built already. In a long run the package compiles its own, as it does for users.
install_python_package() {
    local -x GOFERBROKE_USE_INSTALLED=ON
    [ "${is_long:?}" = no ] || GOFERBROKE_USE_INSTALLED=OFF
    python3 -m venv "$sdk_scratch/venv" && "$sdk_scratch/venv/bin/pip" install --disable-pip-version-check ./sdk/python
}

# The Go driver is the one program of the gate that compiles the module's copy of the core. -O0 halves the time for that.
build_drivers() {
    gcc -std=c11 -Wall -Wextra -Werror -I "$sdk_scratch/installed/include" Tests/conformance/drivers/c/*.c \
        -L "$LD_LIBRARY_PATH" -lgoferbroke -o "$sdk_scratch/c-driver" &&
        GOFLAGS='' CGO_CFLAGS=-O0 go_in Tests/conformance/drivers/go build -race -buildvcs=false -o "$sdk_scratch/go-driver"
}

# Builds ahead for the sdks and conformance stages, whose tests depend on real time. It also lints the Go code, because go vet must compile it.
stage_sdks-build() {
    local module status=0
    export CC=gcc
    install_sdk_library || return 1
    check gofmt is_go_formatted || status=1
    for module in "${go_modules[@]}"; do check "go vet in $module" go_in "$module" vet -race ./... || status=1; done
    # This runs no test, but fills Go's build cache.
    go_in sdk/go test -race -run '^$' ./... || status=1
    build_drivers || status=1
    install_python_package || status=1
    return $status
}

stage_sdks() {
    local status=0 python=$sdk_scratch/venv/bin/python
    has_passed sdks-build || stage_sdks-build || return 1
    use_sdk_library
    export CC=gcc PYTHONDONTWRITEBYTECODE=1 GOFER=${GOFER:-$(release_path gofer)}
    check "Go tests" go_in sdk/go test -race -count=1 ./... || status=1
    check "Python tests" timeout 600 "$python" -m unittest discover -s sdk/python/tests || status=1
    SDK_PYTHON=$python timeout 600 python3 Tests/integration/run.py test_rolling_restart || status=1
    return $status
}

# Installs the client as a machine without a compiler would, and runs its tests, now with those that need gunicorn.
check_python_client() {
    local bin=$c_scratch/gunicorn/bin
    CC=false GOFERBROKE_CLIENT_ONLY=1 "$bin/pip" install --quiet --disable-pip-version-check --force-reinstall ./sdk/python &&
        GUNICORN=$bin/gunicorn PYTHONDONTWRITEBYTECODE=1 \
            timeout 600 "$bin/python" -m unittest discover -s sdk/python/tests -p 'test_client*'
}

stage_conformance() {
    # This comes first, because the build of the SDKs sets CC to a compiler that SwiftPM cannot use.
    has_passed swift-build || swift build --product ConformanceDriver "${swift_options[@]:?}" || return 1
    has_passed sdks-build || stage_sdks-build || return 1
    use_sdk_library
    GOFER=${GOFER:-$(release_path gofer)} SWIFT_DRIVER=${swift_scratch:?}/debug/ConformanceDriver C_DRIVER=$sdk_scratch/c-driver \
        GO_DRIVER=$sdk_scratch/go-driver SDK_PYTHON=$sdk_scratch/venv/bin/python PYTHONDONTWRITEBYTECODE=1 \
        timeout 600 python3 Tests/conformance/run.py
}

# The packages as users get them, outside the checkout.
stage_sdks-install() {
    local status=0
    need_packages "${log:?}" debootstrap
    need_gunicorn
    export CC=gcc GOFER=${GOFER:-$(release_path gofer)}
    check "Go program with go mod vendor" sdk/go/check-vendor || status=1
    PYTHONDONTWRITEBYTECODE=1 timeout -k 15 1800 python3 Tests/integration/run.py test_amalgamation || status=1
    check "Python wheel and git URL" sdk/python/check-install || status=1
    check "Python client under gunicorn" check_python_client || status=1
    return $status
}

# SwiftPM, Go and pip install by version from a temporary clone with the tags of scripts/release.
stage_release-install() {
    need_packages "${log:?}" debootstrap
    GOFER=${GOFER:-$(release_path gofer)} PYTHONDONTWRITEBYTECODE=1 timeout -k 15 3600 python3 Tests/integration/run.py test_release_install
}
