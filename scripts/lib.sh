# SPDX-License-Identifier: Apache-2.0
# Sourced by scripts/demo and scripts/test: where things are, and the system packages they need.
# shellcheck shell=bash

export LC_ALL=C.UTF-8
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)

# Builds of all scripts share these folders; each kind of build has its own, so that none undoes another's work.
swift_scratch="$root/.build"
# The package and the Swift example share it; a cached manifest would be that of whichever was built last.
swift_options=(--scratch-path "$swift_scratch" --disable-build-manifest-caching)
# Debug information takes time to build, and no test reads it. Stack traces still have function names.
swift_options+=(-debug-info-format none)
tested_swift=6.3
c_scratch="$root/.build-c"
lint_scratch="$root/.build-lint"

say() { printf '%s\n' "$*"; }
die() { printf '%s: %s\n' "${0##*/}" "$*" >&2; exit 1; }

# Prints the comment at the top of the script, below its licence line.
print_help() { sed -n '1,2d; /^#/!q; s/^# \{0,1\}//p' "$root/scripts/${0##*/}"; }
# refuse MESSAGE: for a wrong command line.
refuse() { printf '%s: %s; see %s --help\n' "${0##*/}" "$*" "$0" >&2; exit 64; }

# The clang beside swift has the sanitizers' runtimes and libFuzzer, and is there where no `cc` is.
find_toolchain() {
    command -v swift >/dev/null || die "swift is not on the PATH: install the Swift toolchain, 6.2 or later (https://www.swift.org/install)"
    CC="$(dirname "$(readlink -f "$(command -v swift)")")/clang"
    [ -x "$CC" ] || CC=$(command -v clang) || die "there is no clang beside swift"
    export CC
}

# For the scripts of contributors. All that build in swift_scratch call it, because builds with different flags would undo each other.
# Another compiler may have new warnings, which must not fail a build. Package.swift reads the variable.
treat_warnings_as_errors() {
    local is_tested=0
    [[ $(swift --version 2>&1) != *"Swift version $tested_swift"* ]] || is_tested=1
    export GOFERBROKE_WARNINGS_AS_ERRORS=${GOFERBROKE_WARNINGS_AS_ERRORS:-$is_tested}
}

# build_dependent_package FOLDER OPTION…: builds a package that depends on this one, in the shared build folder.
# It gets this package's pins, because other versions of the dependencies would be compiled again on each switch.
build_dependent_package() {
    cp "$root/Package.resolved" "$1/" && swift build --package-path "$@" "${swift_options[@]}"
}

# import_options BUILD-FOLDER MODULE: prints, one on each line, the options that a Swift tool needs to import a module of a debug build.
# They come from SwiftPM's build plan, because only that lists the module maps of all C dependencies.
import_options() {
    python3 - "$1/debug" "$2" <<'END'
import json, sys
folder, module = sys.argv[1:]
with open(f"{folder}/description.json") as plan:
    found = [c["otherArguments"] for c in json.load(plan)["swiftCommands"].values() if c["moduleName"] == module]
if not found:
    sys.exit(f"the build in {folder} has no module {module}; build the whole package there")
print("-I", f"{folder}/Modules", sep="\n")
for option, value in zip(found[0], found[0][1:]):
    if option in ("-target", "-Xcc"):
        print(option, value, sep="\n")
END
}

# A command as root: directly, or through sudo.
as_root() {
    if [ "$(id -u)" = 0 ]; then
        "$@"
    elif command -v sudo >/dev/null; then
        sudo "$@"
    else
        die "needs root for: $*"
    fi
}

has_package() { [ "$(dpkg-query -W -f='${db:Status-Status}' "$1" 2>/dev/null)" = installed ]; }

install_packages() { as_root env DEBIAN_FRONTEND=noninteractive apt-get install -y -q --no-install-recommends "$@" </dev/null; }

# need_packages LOG PACKAGE…: installs those that are missing, and says so.
need_packages() {
    local log=$1 package missing=()
    shift
    if ! command -v dpkg-query >/dev/null || ! command -v apt-get >/dev/null; then
        say "there is no apt-get here; install the equivalents of these Debian packages yourself: $*"
        return 0
    fi
    for package in "$@"; do
        has_package "$package" || missing+=("$package")
    done
    [ ${#missing[@]} -gt 0 ] || return 0
    say "installing system packages with apt-get: ${missing[*]}"
    # Debian would start these as unauthenticated servers on all addresses. The tests need only the programs.
    for package in serf prometheus haproxy nginx caddy unbound; do
        [[ " ${missing[*]/nginx-light/nginx} " == *" $package "* && -d /run/systemd/system ]] || continue
        # nginx-light may be missing where nginx itself is installed and in use.
        ! has_package "$package" || continue
        say "masking $package.service, so that the package starts no server"
        as_root systemctl mask "$package.service" >>"$log" 2>&1 || die "systemctl mask $package.service failed, see $log"
    done
    if ! compgen -G '/var/lib/apt/lists/*_Packages*' >/dev/null; then
        as_root apt-get update -q </dev/null >>"$log" 2>&1 || die "apt-get update failed, see $log"
    fi
    install_packages "${missing[@]}" >>"$log" 2>&1 && return 0
    # Lists may be older than the packages on the servers.
    as_root apt-get update -q </dev/null >>"$log" 2>&1 || die "apt-get update failed, see $log"
    install_packages "${missing[@]}" >>"$log" 2>&1 || die "apt-get install ${missing[*]} failed, see $log"
}

# need_pip_package VENV NAME VERSION: installs a tool that Debian 12 lacks into a virtual environment of its own.
need_pip_package() {
    local venv=$1 name=$2 version=$3
    ! "$venv/bin/python" -c "import importlib.metadata as m; exit(m.version('$name') != '$version')" 2>/dev/null || return 0
    say "installing $name $version with pip into $venv"
    python3 -m venv --clear "$venv" && "$venv/bin/pip" install --quiet --disable-pip-version-check "$name==$version" ||
        die "cannot install $name $version; check that pip can reach its package index"
}

# The versions are pinned so that a new release cannot fail the tests.
need_ruff() { need_pip_package "$lint_scratch/venv" ruff 0.17.8; }
need_gunicorn() { need_pip_package "$c_scratch/gunicorn" gunicorn 27.0.1; }
need_zig() { need_pip_package "$c_scratch/zig" ziglang 0.13.0; }

# What is built on: libuv, c-ares, OpenSSL, and for the executable mimalloc and ldns.
demo_packages=(libuv1-dev libc-ares-dev libssl-dev libmimalloc-dev libldns-dev)
# What the tests use beside it: the build of the C core, as users make it and with ninja, its formatter, integration tests, the check
# of goferbroke.pc, hosts made of network namespaces, the stacks of a run that is stuck, counts of instructions, the ABI check, the linters,
# an independent TLS peer, a name server, a tool that empties the tables of a NAT router, Serf, whose scripts must run unchanged,
# what the Go and Python packages are built with, and the consumers of the metrics, the web page and the OpenAPI file,
# an HTTP client, two proxies, two DNS clients, a tracer of system calls, and a model checker.
test_packages=(cmake gcc make ninja-build clang-format python3 pkgconf iproute2 nftables elfutils valgrind abigail-tools
    clang-tidy shellcheck mypy python3-venv openssl dnsmasq-base conntrack serf golang-go python3-dev patchelf
    prometheus chromium chromium-driver fonts-dejavu-core python3-jsonschema curl haproxy nginx-light bind9-dnsutils dnsperf strace spin)
