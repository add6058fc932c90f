# SPDX-License-Identifier: Apache-2.0
# Stages of scripts/test for the platforms that the tests do not run on.
# shellcheck shell=bash

# Set by scripts/lib.sh.
: "${c_scratch:?}"

readonly cross_targets=(aarch64-macos x86_64-macos x86_64-linux-musl aarch64-linux-gnu)

# Runs the system layers with the fallbacks that csrc/runtime/loop/os.c has for systems other than Linux.
stage_c-portable() {
    configure portable -DGB_SANITIZE=address,undefined -DCMAKE_C_FLAGS=-DGB_PORTABLE &&
        cmake --build "$c_scratch/portable" --target system_tests &&
        run_unit portable "${system_tests[@]:?}"
}

# copy_library_headers FOLDER: those of libuv, c-ares, ldns and OpenSSL, which suit every 64-bit target. The rest of /usr/include does not.
copy_library_headers() {
    mkdir -p "$1" && cp -r /usr/include/{uv,uv.h,ares*.h,ldns,openssl} "$1" && cp -r "/usr/include/$(gcc -print-multiarch)/openssl" "$1"
}

# cross_compile TARGET: compiles the core, its amalgamation and the benchmarks, with the warnings of cmake/CMakeLists.txt as errors.
cross_compile() {
    local folder=$c_scratch/cross/$1 zig sources=(csrc Sources/CGoferBrokeBench sdk/go/internal/generated/goferbroke)
    zig=$(find "$c_scratch/zig" -type f -path '*/ziglang/zig')
    find "${sources[@]}" -type d -printf "$folder/%p\0" | xargs -0 mkdir -p || return 1
    find "${sources[@]}" -name '*.c' -print0 |
        ZIG_GLOBAL_CACHE_DIR=$folder/cache ZIG_LOCAL_CACHE_DIR=$folder/cache xargs -0 -P "$(nproc)" -I FILE \
        "$zig" cc -target "$1" -std=gnu11 -D_GNU_SOURCE -O0 -g0 -fno-sanitize=undefined -Wall -Wextra -Wshadow -Wconversion -Werror \
        -I include -I csrc -I Sources/CGoferBrokeBench/include -isystem "$c_scratch/cross/include" -c FILE -o "$folder/FILE.o"
}

stage_cross() {
    local target status=0
    need_zig
    rm -rf "$c_scratch/cross"
    copy_library_headers "$c_scratch/cross/include" || return 1
    for target in "${cross_targets[@]}"; do
        check "the core compiles for $target" cross_compile "$target" || status=1
    done
    # Also after swift-build: other packages are built in the same folder, and replace its build plan.
    swift build "${swift_options[@]:?}" || return 1
    scripts/darwin-check "${swift_scratch:?}/debug" \
        --headers "$(find "$c_scratch/zig" -type d -name any-macos-any)" "$c_scratch/cross/include" || status=1
    return $status
}
