# SPDX-License-Identifier: Apache-2.0
# A host that exports a part of one of our dependencies splits our calls between two copies.
# Node.js exports libuv, OpenSSL and a part of c-ares, so LIBRARY may use only what it has.

cmake_minimum_required(VERSION 3.22)

# Node.js 20 and 24 export these. Check a function against them before you add it.
set(cares_in_node ares_destroy ares_free_data ares_init_options ares_library_init
    ares_parse_srv_reply ares_process_fd ares_search ares_timeout)

function(read_symbols file selection out)
    execute_process(COMMAND "${NM}" -D ${selection} --format=just-symbols "${file}"
        OUTPUT_VARIABLE text COMMAND_ERROR_IS_FATAL ANY)
    string(REGEX MATCHALL "[^\n]+" symbols "${text}")
    set(${out} ${symbols} PARENT_SCOPE)
endfunction()

function(expect_all_exported imports pattern exports)
    list(FILTER imports INCLUDE REGEX "${pattern}")
    list(TRANSFORM imports REPLACE "@.*" "")
    list(REMOVE_ITEM imports ${exports})
    if(imports)
        message(SEND_ERROR "Node.js lacks ${imports}, so these calls would reach another copy")
    endif()
endfunction()

read_symbols("${LIBRARY}" --undefined-only imports)
if(NOT imports MATCHES "ares_search")
    message(FATAL_ERROR "cannot read the imports of ${LIBRARY}")
endif()
expect_all_exported("${imports}" "^ares_" "${cares_in_node}")

# The Node.js of a distribution shares the system's libraries, and exports none of them.
find_program(NODE node)
if(NODE)
    read_symbols("${NODE}" --defined-only exports)
    list(FILTER exports EXCLUDE REGEX "^_Z")
endif()
if("uv_run" IN_LIST exports)
    expect_all_exported("${imports}" "^uv_" "${exports}")
endif()
if("SSL_new" IN_LIST exports)
    expect_all_exported("${imports}" "@OPENSSL_" "${exports}")
endif()
if("ares_search" IN_LIST exports)
    expect_all_exported("${imports}" "^ares_" "${exports}")
endif()
