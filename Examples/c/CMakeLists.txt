# SPDX-License-Identifier: Apache-2.0
# Builds the examples against an installed library:
#   cmake -S cmake -B build && cmake --build build && cmake --install build --prefix PREFIX
#   cmake -S Examples/c -B build-example -DCMAKE_PREFIX_PATH=PREFIX && cmake --build build-example
cmake_minimum_required(VERSION 3.22)
project(goferbroke_example LANGUAGES C)

find_package(GoferBroke 0.1 REQUIRED)
set(CMAKE_C_STANDARD 11)
set(CMAKE_C_STANDARD_REQUIRED ON)
set(CMAKE_C_EXTENSIONS OFF)

foreach(example member node)
    add_executable(${example} ${example}.c)
    target_compile_options(${example} PRIVATE -Wall -Wextra -Wpedantic -Wshadow -Wconversion)
    target_link_libraries(${example} PRIVATE GoferBroke::goferbroke)
endforeach()
