# SPDX-License-Identifier: Apache-2.0
# Builds the example against an installed library. It needs Asio (Debian: libasio-dev).
cmake_minimum_required(VERSION 3.22)
project(goferbroke_cpp_example LANGUAGES C CXX)

find_package(GoferBroke REQUIRED)
find_path(ASIO_INCLUDE_DIR asio.hpp REQUIRED)

add_executable(member member.cpp)
target_compile_features(member PRIVATE cxx_std_17)
target_compile_options(member PRIVATE -Wall -Wextra -Wpedantic)
target_include_directories(member SYSTEM PRIVATE "${ASIO_INCLUDE_DIR}")
target_link_libraries(member PRIVATE GoferBroke::goferbroke Threads::Threads)
