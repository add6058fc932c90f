# SPDX-License-Identifier: Apache-2.0
# Sourced by scripts/lib.sh: what the scripts do on a system without apt-get. It must run in bash 3.2, which macOS has.
# shellcheck shell=bash

# The packages of scripts/demo and scripts/test: their names in Debian, Homebrew and dnf, and a command that finds each.
# "-" means that macOS does not need the package.
package_equivalents='
bash             bash          bash               has_current_bash
pkgconf          pkgconf       pkgconf-pkg-config command -v pkg-config
libuv1-dev       libuv         libuv-devel        pkg-config --exists libuv
libc-ares-dev    c-ares        c-ares-devel       pkg-config --exists libcares
libssl-dev       openssl@3     openssl-devel      pkg-config --exists openssl
libldns-dev      ldns          ldns-devel         pkg-config --exists ldns
libmimalloc-dev  -             mimalloc-devel     has_mimalloc
bind9-dnsutils   bind          bind-utils         command -v dig
binutils         -             binutils           command -v strip
clang-format     clang-format  clang-tools-extra  command -v clang-format
cmake            cmake         cmake              command -v cmake
curl             curl          curl               command -v curl
elfutils         -             elfutils           command -v eu-stack
gcc              -             gcc                command -v gcc
golang-go        go            golang             command -v go
haproxy          haproxy       haproxy            command -v haproxy
iproute2         -             iproute            command -v ip
make             -             make               command -v make
nftables         -             nftables           command -v nft
ninja-build      ninja         ninja-build        command -v ninja
openssl          openssl@3     openssl            command -v openssl
procps           -             procps-ng          command -v ps
python3          python        python3            command -v python3
python3-dev      python        python3-devel      command -v python3-config
python3-venv     python        python3            python3 -m ensurepip --version
valgrind         -             valgrind           command -v valgrind
'

is_macos() { [[ $OSTYPE == darwin* ]]; }

has_current_bash() { [ "${BASH_VERSINFO[0]}" -ge 5 ]; }

# Not every package of it has a file for pkg-config.
has_mimalloc() { pkg-config --exists mimalloc || compgen -G '/usr/include/mimalloc*'; }

# require_equivalents DEBIAN-PACKAGE…: stops if one is missing, with the command that installs all that are.
require_equivalents() {
    local package row name missing='' unknown='' column=0 advice='install the equivalents of these Debian packages:'
    if is_macos; then
        column=1
        advice='run: brew install'
    elif command -v dnf >/dev/null; then
        column=2
        advice='run this as root: dnf install'
    fi
    for package in bash pkgconf "$@"; do
        if ! read -ra row < <(awk -v package="$package" '$1 == package' <<<"$package_equivalents"); then
            unknown="$unknown $package"
            continue
        fi
        name=${row[column]}
        [[ $name != - && "$missing " != *" $name "* ]] || continue
        PATH=$PATH:/usr/sbin "${row[@]:3}" >/dev/null 2>&1 || missing="$missing $name"
    done
    [ -z "$unknown" ] || say "this also needs the equivalents of these Debian packages, which cannot be checked here:$unknown"
    [ -z "$missing" ] || die "system packages are missing; $advice$missing"
}

# require_linux ADVICE: the advice says what to do on macOS.
require_linux() { ! is_macos || die "this runs only on Linux; $*"; }
