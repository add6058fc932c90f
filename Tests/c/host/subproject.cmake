# SPDX-License-Identifier: Apache-2.0
# Configures the host in subproject/, which must get no test and no install rule from the library.

cmake_minimum_required(VERSION 3.22)

foreach(uses_ctest OFF ON)
    file(REMOVE_RECURSE "${WORK_DIR}")
    execute_process(COMMAND ${CMAKE_COMMAND} -S "${CMAKE_CURRENT_LIST_DIR}/subproject"
        -B "${WORK_DIR}/build" -G "${GENERATOR}" "-DCMAKE_C_COMPILER=${COMPILER}" -DGB_TLS=${TLS}
        -DHOST_USES_CTEST=${uses_ctest} OUTPUT_QUIET COMMAND_ERROR_IS_FATAL ANY)

    execute_process(COMMAND ${CMAKE_CTEST_COMMAND} -N WORKING_DIRECTORY "${WORK_DIR}/build"
        OUTPUT_VARIABLE tests ERROR_QUIET)
    if(NOT tests MATCHES "Total Tests: 1\n")
        message(FATAL_ERROR "the host has tests that are not its own:\n${tests}")
    endif()

    # Nothing was built, so a rule for a target would fail.
    execute_process(COMMAND ${CMAKE_COMMAND} --install "${WORK_DIR}/build"
        --prefix "${WORK_DIR}/prefix" OUTPUT_QUIET RESULT_VARIABLE result)
    if(NOT result EQUAL 0 OR EXISTS "${WORK_DIR}/prefix")
        message(FATAL_ERROR "the host installs files of the library")
    endif()
endforeach()
