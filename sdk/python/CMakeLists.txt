# SPDX-License-Identifier: Apache-2.0
# The extension module of the Python package. pip runs this through scikit-build-core.
cmake_minimum_required(VERSION 3.22)
project(goferbroke_python LANGUAGES C)

option(GOFERBROKE_USE_INSTALLED "Link the libgoferbroke that pkg-config finds instead of compiling it" OFF)
set(GOFERBROKE_NOTICES "" CACHE PATH "Folder with the licence notices of the libraries that the wheel will carry")

find_package(Python REQUIRED COMPONENTS Interpreter Development.Module)
find_package(Threads REQUIRED)
# The stable ABI is set by hand, because USE_SABI needs a newer CMake than Debian 12 has.
file(GLOB sources CONFIGURE_DEPENDS native/*.c)
Python_add_library(_native MODULE ${sources})
set_target_properties(_native PROPERTIES SUFFIX .abi3.so C_VISIBILITY_PRESET hidden)
target_compile_definitions(_native PRIVATE Py_LIMITED_API=0x030B0000)
target_compile_options(_native PRIVATE -Wall -Wextra -Wshadow -Wconversion)
target_link_libraries(_native PRIVATE Threads::Threads)

if(GOFERBROKE_USE_INSTALLED)
    find_package(PkgConfig REQUIRED)
    pkg_check_modules(GOFERBROKE REQUIRED IMPORTED_TARGET goferbroke)
    target_link_libraries(_native PRIVATE PkgConfig::GOFERBROKE)
    set_target_properties(_native PROPERTIES INSTALL_RPATH_USE_LINK_PATH ON)
else()
    # core/ has symbolic links in a checkout, and copies in the source distribution.
    add_subdirectory(core/cmake core EXCLUDE_FROM_ALL)
    target_link_libraries(_native PRIVATE GoferBroke::goferbroke_static)
    if(CMAKE_SYSTEM_NAME STREQUAL "Linux")
        # Keeps this copy of the core apart from any other libgoferbroke in the process.
        target_link_options(_native PRIVATE -Wl,--exclude-libs,ALL)
    endif()
endif()

install(TARGETS _native DESTINATION goferbroke)
install(FILES core/LICENSE DESTINATION "${SKBUILD_METADATA_DIR}/licenses")
if(GOFERBROKE_NOTICES)
    install(DIRECTORY "${GOFERBROKE_NOTICES}/" DESTINATION "${SKBUILD_METADATA_DIR}/licenses")
endif()
