# SPDX-License-Identifier: Apache-2.0
# Sourced by scripts/demo and scripts/test: where things are, and the system packages they need.
# shellcheck shell=bash

export LC_ALL=C.UTF-8
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
# shellcheck source=other-systems.sh
. "$root/scripts/other-systems.sh"

# Builds of all scripts share these folders; each kind of build has its own, so that none undoes another's work.
swift_scratch="$root/.build"
# Other packages are built there too; a cached manifest would be that of whichever was built last.
swift_options=(--scratch-path "$swift_scratch" --disable-build-manifest-caching)
# Debug information takes time to build, and no test reads it. Stack traces still have function names.
swift_options+=(-debug-info-format none)
# The demo and the tests share one build without optimisation. It has SwiftPM's release configuration, because that compiles each
# module in one piece, which is the cheapest way to compile everything once.
plain_scratch="$root/.build-demo"
plain_options=(--scratch-path "$plain_scratch" --disable-build-manifest-caching -debug-info-format none
    -c release -Xswiftc -Onone -Xcc -O0 -Xswiftc -enable-testing -Xswiftc -no-emit-module-separately-wmo
    -Xswiftc -Xfrontend -Xswiftc -disable-llvm-verify)
# What is shipped is optimised, and has Swift's runtime linked in. With a section for each function, the linker can order them.
package_scratch="$root/.build-package"
# -internalize-at-link lets the linker drop public functions that nothing calls.
package_options=(-c release --scratch-path "$package_scratch" --disable-build-manifest-caching --disable-index-store -debug-info-format none
    --static-swift-stdlib -Xcc -fstack-protector-strong -Xcc -D_FORTIFY_SOURCE=2
    -Xswiftc -Xfrontend -Xswiftc -function-sections -Xswiftc -Xfrontend -Xswiftc -internalize-at-link -Xswiftc -use-ld=lld)
tested_swift=6.3
c_scratch="$root/.build-c"
lint_scratch="$root/.build-lint"

say() { printf '%s\n' "$*"; }
die() { printf '%s: %s\n' "${0##*/}" "$*" >&2; exit 1; }

# Prints the comment at the top of the script, below its licence line.
print_help() { sed -n '1,2d; /^#/!q; s/^# \{0,1\}//p' "$root/scripts/${0##*/}"; }
# refuse MESSAGE: for a wrong command line.
refuse() { printf '%s: %s; see %s --help\n' "${0##*/}" "$*" "$0" >&2; exit 64; }

# show_progress LABEL LOG: runs until it is killed, or the script ends.
show_progress() {
    local begin=$SECONDS shown=$SECONDS pause=300
    [ ! -t 2 ] || pause=12
    while sleep 1 2>/dev/null && kill -0 $$ 2>/dev/null; do
        [ $((SECONDS - shown)) -ge $pause ] || continue
        shown=$SECONDS
        printf '  %s, %d s so far  %.60s\n' "$1" $((SECONDS - begin)) "$(tail "$2" | grep -v ' passed, ' | tail -n 1 | tr -cd ' -~')" >&2
    done
}

# with_progress LABEL LOG COMMAND…: appends the command's output to the log, and shows the last line of that from time to time.
with_progress() {
    local progress_pid progress_status=0
    show_progress "$1" "$2" >/dev/null 9>&- &
    progress_pid=$!
    disown "$progress_pid"
    "${@:3}" >>"$2" 2>&1 || progress_status=$?
    # With another signal, a shell that has only just been forked would run the script's traps.
    kill -KILL "$progress_pid" 2>/dev/null || true
    return $progress_status
}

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

# Every script builds with this. It names the build system, because the default depends on the release of Swift, and the scripts
# read the native one's build plan and start its test program.
# The compiler is about a tenth faster with the allocator that `gofer` needs anyway. macOS ignores the variable.
build_swift() { LD_PRELOAD=libmimalloc.so swift build --build-system "${swift_build_system:-native}" "$@"; }

# Warnings must not stop a newcomer's demo, and other flags would compile everything again. So they are errors only in CI.
build_plain() {
    local -x GOFERBROKE_WARNINGS_AS_ERRORS=${GOFERBROKE_WARNINGS_AS_ERRORS:-0}
    [ "${CI:-}" = true ] || GOFERBROKE_WARNINGS_AS_ERRORS=0
    build_swift "${plain_options[@]}" "$@"
}

plain_path() { echo "$plain_scratch/release/$1"; }

# build_dependent_package FOLDER OPTION…: builds a package that depends on this one, with the modules of build_plain.
# It gets this package's pins, because other versions of the dependencies would be compiled again on each switch.
build_dependent_package() { cp "$root/Package.resolved" "$1/" && build_plain --package-path "$@"; }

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

has_apt() { command -v dpkg-query >/dev/null && command -v apt-get >/dev/null; }

has_package() { [ "$(dpkg-query -W -f='${db:Status-Status}' "$1" 2>/dev/null)" = installed ]; }

install_packages() { as_root env DEBIAN_FRONTEND=noninteractive apt-get install -y -q --no-install-recommends "$@" </dev/null; }

# need_packages LOG PACKAGE…: installs those that are missing, and says so. Without apt-get, it names them and stops.
need_packages() {
    local log=$1 package missing=()
    shift
    if ! has_apt; then
        require_equivalents "$@"
        return 0
    fi
    for package in "$@"; do
        has_package "$package" || missing+=("$package")
    done
    [ ${#missing[@]} -gt 0 ] || return 0
    [ "$(id -u)" = 0 ] || command -v sudo >/dev/null ||
        die "system packages are missing; run this as root: apt-get install --no-install-recommends ${missing[*]}"
    say "installing system packages with apt-get: ${missing[*]}"
    # Debian would start these as unauthenticated servers on all addresses. The tests need only the programs.
    for package in serf prometheus haproxy nginx caddy unbound redis-server; do
        [[ " ${missing[*]/nginx-light/nginx} " == *" $package "* && -d /run/systemd/system ]] || continue
        # nginx-light may be missing where nginx itself is installed and in use.
        ! has_package "$package" || continue
        say "masking $package.service, so that the package starts no server"
        as_root systemctl mask "$package.service" >>"$log" 2>&1 || die "systemctl mask $package.service failed, see $log"
    done
    if ! compgen -G '/var/lib/apt/lists/*_Packages*' >/dev/null; then
        with_progress apt-get "$log" as_root apt-get update -q </dev/null || die "apt-get update failed, see $log"
    fi
    with_progress apt-get "$log" install_packages "${missing[@]}" && return 0
    # Lists may be older than the packages on the servers.
    with_progress apt-get "$log" as_root apt-get update -q </dev/null || die "apt-get update failed, see $log"
    with_progress apt-get "$log" install_packages "${missing[@]}" || die "apt-get install ${missing[*]} failed, see $log"
}

make_venv() { python3 -m venv --clear "$1" && "$1/bin/pip" install --disable-pip-version-check "${@:2}"; }

# has_pip_packages VENV NAME==VERSION…
has_pip_packages() {
    "$1/bin/python" - "${@:2}" 2>/dev/null <<'END'
import importlib.metadata, sys
pins = [pin.split("==") for pin in sys.argv[1:]]
sys.exit(any(importlib.metadata.version(name) != version for name, version in pins))
END
}

# need_pip_packages VENV NAME==VERSION…: installs tools that Debian 12 lacks into a virtual environment of their own.
need_pip_packages() {
    local venv=$1
    ! has_pip_packages "$@" || return 0
    say "installing ${*:2} with pip into $venv"
    mkdir -p "${venv%/*}"
    with_progress pip "$venv.log" make_venv "$@" ||
        die "cannot install ${*:2}; check that pip can reach its package index, and see $venv.log"
}

# need_pip_package VENV NAME VERSION
need_pip_package() { need_pip_packages "$1" "$2==$3"; }

# The versions are pinned so that a new release cannot fail the tests.
need_ruff() { need_pip_package "$lint_scratch/venv" ruff 0.17.8; }
need_gunicorn() { need_pip_package "$c_scratch/gunicorn" gunicorn 27.0.1; }
need_opentelemetry_proto() { need_pip_package "$c_scratch/opentelemetry" opentelemetry-proto 1.46.2; }
need_py_consul() { need_pip_package "$c_scratch/py-consul" py-consul 1.8.0; }
need_scikit_build_core() { need_pip_package "$c_scratch/sdks/venv" scikit-build-core 1.2.1; }
need_web_servers() {
    local -x PIP_COMPILE=0 # The tests import few of the modules.
    mkdir -p "$c_scratch"
    # Stages in two lanes call this.
    {
        flock 9
        need_pip_packages "$c_scratch/web-servers" gunicorn==27.0.1 gevent==26.9.0 pyuwsgi==2.0.31 uvicorn==0.58.0 \
            flask==3.1.3 fastapi==0.170.7 starlette==1.11.2 packaging==26.2
    } 9>"$c_scratch/web-servers.lock"
}
need_zig() { need_pip_package "$c_scratch/zig" ziglang 0.13.0; }

# What is built on: libuv, c-ares, OpenSSL, and for the executable mimalloc and ldns.
demo_packages=(libuv1-dev libc-ares-dev libssl-dev libmimalloc-dev libldns-dev)
