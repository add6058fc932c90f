# SPDX-License-Identifier: Apache-2.0
# The swiftbuild stage of scripts/test. Swift Build is the build system of Xcode, and SwiftPM's default from Swift 6.4 on.
# The other stages use SwiftPM's native one.
# shellcheck shell=bash

# with_swiftbuild PACKAGE OPTION…: a debug build with a user's settings.
with_swiftbuild() {
    GOFERBROKE_WARNINGS_AS_ERRORS=0 swift_build_system=swiftbuild \
        build_swift --scratch-path "${root:?}/.build-swiftbuild" -debug-info-format none --package-path "$@"
}

run_swiftbuild_demo() { with_swiftbuild . && GOFER=$(with_swiftbuild . --show-bin-path)/gofer scripts/demo; }

run_swiftbuild_consumer() {
    local package=Tests/Compatibility/${latest_release:?}/swift
    local -x GOFERBROKE_PATH=$root
    cp Package.resolved "$package" && with_swiftbuild "$package" --product Compat &&
        prints ok "$(with_swiftbuild "$package" --show-bin-path)/Compat"
}

stage_swiftbuild() {
    local status=0
    check "the package builds, and its gofer runs the demo" run_swiftbuild_demo || status=1
    check "a program that depends on the package builds and runs" run_swiftbuild_consumer || status=1
    return $status
}
