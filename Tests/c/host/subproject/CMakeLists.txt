# SPDX-License-Identifier: Apache-2.0
# A host without a build type or a version. It checks that adding the library changes none of its
# settings. ../subproject.cmake runs it.
cmake_minimum_required(VERSION 3.22)
project(host C)
enable_testing()
if(HOST_USES_CTEST)
    include(CTest)
endif()

# Cached results of find_package are left out: they give the host and the library the same copies.
function(describe_settings out)
    get_cmake_property(names VARIABLES)
    list(FILTER names INCLUDE REGEX "^(CMAKE_|BUILD_|CTEST_|PROJECT_)")
    list(FILTER names EXCLUDE REGEX "^CMAKE_(HAVE_|MATCH_|CURRENT_)")
    list(REMOVE_DUPLICATES names)
    set(settings)
    foreach(name IN LISTS names)
        list(APPEND settings "${name}=${${name}}")
    endforeach()
    foreach(name COMPILE_OPTIONS COMPILE_DEFINITIONS LINK_OPTIONS INCLUDE_DIRECTORIES)
        get_directory_property(value ${name})
        list(APPEND settings "${name}=${value}")
    endforeach()
    set(${out} ${settings} PARENT_SCOPE)
endfunction()

describe_settings(before)
add_subdirectory(../../../../cmake goferbroke)
describe_settings(changed)
list(REMOVE_ITEM changed ${before})
if(changed)
    message(FATAL_ERROR "the library changed these settings of its host: ${changed}")
endif()

add_executable(consumer ../../install/consumer.c)
target_link_libraries(consumer PRIVATE GoferBroke::goferbroke)
add_test(NAME own COMMAND consumer)

# CMake refuses this export unless the library has one too.
if(HOST_INSTALLS)
    add_library(wrapper INTERFACE)
    target_link_libraries(wrapper INTERFACE GoferBroke::goferbroke_static)
    install(TARGETS wrapper EXPORT HostTargets)
    install(EXPORT HostTargets DESTINATION lib/cmake/Host)
endif()
