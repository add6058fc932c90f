# SPDX-License-Identifier: Apache-2.0
# Builds, tests and installs the C library:
#   cmake -S . -B build && cmake --build build && ctest --test-dir build
cmake_minimum_required(VERSION 3.22)
project(goferbroke LANGUAGES C)

# Included instead of added, so that the build folder has the same layout as with `cmake -S cmake`.
include("${CMAKE_CURRENT_LIST_DIR}/cmake/CMakeLists.txt")
