# SPDX-License-Identifier: Apache-2.0
# Stages of scripts/test for the files that scripts/package writes to dist/.
# shellcheck shell=bash

# The release workflow runs these stages alone, so the only gofer is the one that scripts/package built.
package_tests() {
    GOFER=${root:?}/.build-package/release/gofer run_suite integration 1800 "$@"
}

stage_package() {
    scripts/package && package_tests test_packages.ContentTests test_package_layouts
}

stage_package-install() {
    has_passed package || scripts/package || return 1
    package_tests test_packages.InstallTests test_packages.Debian13InstallTests
}
