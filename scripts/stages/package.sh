# SPDX-License-Identifier: Apache-2.0
# Stages of scripts/test for the files that scripts/package writes to dist/.
# shellcheck shell=bash

# The release workflow runs these stages alone, so the only gofer is the one that scripts/package built.
package_tests() {
    GOFER=${root:?}/.build-package/release/gofer PYTHONDONTWRITEBYTECODE=1 timeout -k 15 1800 python3 Tests/integration/run.py "$@"
}

stage_package() {
    need_packages "${log:?}" lintian man-db
    scripts/package && package_tests test_packages.ContentTests test_package_layouts
}

stage_package-install() {
    need_packages "${log:?}" debootstrap
    has_passed package || scripts/package || return 1
    package_tests test_packages.InstallTests
}
