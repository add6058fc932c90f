# SPDX-License-Identifier: Apache-2.0
# The stage of scripts/test that runs the documented recipes under real web servers.
# shellcheck shell=bash

# servers_lane CLASS… | MODULE: the classes are those of test_servers
servers_lane() {
    [[ $1 == test_* ]] || set -- "${@/#/test_servers.}"
    SWIFT_DRIVER=$(plain_path ConformanceDriver) GO_DRIVER=${sdk_scratch:?}/go-driver run_suite integration 600 "$@"
}

# django_tests GUNICORN-VERSION
django_tests() {
    local venv=${c_scratch:?}/django-gunicorn-$1
    need_pip_packages "$venv" "gunicorn==$1" django==5.2.20
    PATH=$venv/bin:$PATH servers_lane DjangoTests
}

# The tests mostly wait, so they run in lanes. With the flags of sdks-build, Go only has to link.
stage_servers() {
    local status=0
    need_web_servers # here, so that the other lanes do not wait for pip
    use_sdk_library
    export CC=gcc GOFLAGS="$GOFLAGS -race" PATH=${c_scratch:?}/web-servers/bin:$PATH PYTHONPATH=${root:?}/sdk/python/src
    check "the cart's unit test" python3 -B -m unittest discover -s Examples/shop/cart || status=1
    check "the storefront's unit test" go_in Examples/shop/storefront test -vet=off -count=1 || status=1
    if [ "${is_long:?}" = yes ]; then
        check "the Python client under gevent" python3 -B -m unittest discover -s sdk/python/tests -p test_client_outages.py -k gevent || status=1
        django_tests 23.0.0 || status=1
        django_tests 27.0.1 || status=1
    fi
    in_parallel servers_lane 'GunicornTests UwsgiTests' 'GeventTests UvicornTests GoTests' HealthTests test_server_health || status=1
    return $status
}
