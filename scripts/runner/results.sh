# SPDX-License-Identifier: Apache-2.0
# How a stage of scripts/test reports. It fails by its exit status, and the runner reads these lines of its output:
#
#   N passed, N failed, N skipped    the runner adds them up
#   skipped: REASON
#   repeat: COMMAND                  runs one failed test again, from the root of the repository
# shellcheck shell=bash

counted() { printf '%d passed, %d failed, %d skipped\n' "$1" "$2" "$3"; }

# patiently SECONDS: prints a limit that only guards against a hang. It grows with GB_TEST_PATIENCE, as the waits within tests do.
patiently() {
    local patience=${GB_TEST_PATIENCE:-60}
    echo $(($1 * (patience > 60 ? patience : 60) / 60))
}

declare -A callers_environment=()
for variable in $(compgen -e); do callers_environment[$variable]=${!variable}; done

# repeat_with COMMAND…: prints it with the seed, and with the variables that scripts/test has exported.
repeat_with() {
    local variable
    printf 'repeat:'
    for variable in $(compgen -e); do
        case $variable in
        GB_TEST_SEED | GOFER) ;;
        OLDPWD | PWD | GOFERBROKE_WARNINGS_AS_ERRORS) continue ;;
        PATH)
            [ "$PATH" = "${callers_environment[PATH]}" ] || printf ' PATH="%s"' "${PATH/"${callers_environment[PATH]}"/\$PATH}"
            continue
            ;;
        *) [ "${!variable}" != "${callers_environment[$variable]-}" ] || continue ;;
        esac
        printf ' %s=%q' "$variable" "${!variable}"
    done
    printf ' %q' "$@"
    printf '\n'
}

# repeat_each COMMAND…: the same for each line of the input, which becomes the last argument.
repeat_each() {
    local name
    sort -u | while read -r name; do repeat_with "$@" "$name"; done
}

# repeat_stage [CHECK]: prints the command for the present stage, or for one check of it.
repeat_stage() {
    printf 'repeat: GB_TEST_SEED=%s ' "${GB_TEST_SEED:?}"
    [ "${CI:-}" != true ] || printf 'CI=true '
    [ $# = 0 ] || printf 'ONLY_CHECK=%s ' "${1@Q}"
    printf 'scripts/test %s%s\n' "${GB_TEST_LONG:+long }" "${stage:?}"
}

# check NAME COMMAND…: counts the command as one test.
check() {
    local name=$1
    shift
    [ "${ONLY_CHECK:-$name}" = "$name" ] || return 0
    if "$@"; then
        say "ok   $name"
        counted 1 0 0
        return 0
    fi
    say "FAIL $name"
    counted 0 1 0
    if declare -F "$1" >/dev/null; then repeat_stage "$name"; else repeat_with "$@"; fi
    return 1
}

# captured COMMAND…: prints its output in one piece, and leaves it in the file that the caller's variable `output` then names.
captured() {
    local status=0
    output=$(mktemp "${GB_NODE_LOGS:?}/output.XXXXXX")
    "$@" >"$output" 2>&1 || status=$?
    cat "$output"
    return $status
}

# in_parallel FUNCTION ARGUMENTS…: calls the function with the words of each argument, all at the same time.
in_parallel() {
    local arguments words process processes=() status=0
    for arguments in "${@:2}"; do
        read -ra words <<<"$arguments"
        "$1" "${words[@]}" &
        processes+=($!)
    done
    for process in "${processes[@]}"; do wait "$process" || status=1; done
    return $status
}
