# SPDX-License-Identifier: Apache-2.0
# The scenario of `scripts/demo --uses`, which sources this file.
# shellcheck shell=bash

# Set by scripts/demo.
: "${gofer:?}" "${work:?}"

readonly shard_count=12
readonly file_bytes=3000000

indented() { sed 's/^/    /'; }
has_live_members() { [ "$(ask "$1" members --status alive 2>/dev/null | grep -c '^node-')" = "$2" ]; }

# owners NUMBER: the owner of each shard as that node computes it, one on each line
owners() { ask "$1" shards --count "$shard_count" --json | grep -oE 'node-[0-9]+'; }

# agree NUMBER…: waits until these nodes are the cluster, checks that they compute the same table, and leaves it in $table
agree() {
    local number
    for number in "$@"; do wait_for "node-$number sees $# live members" has_live_members "$number" $#; done
    table=$(owners "$1")
    [ "$(wc -l <<<"$table")" -eq "$shard_count" ] || fail "not every shard has one owner: $table"
    for number in "${@:2}"; do
        [ "$(owners "$number")" = "$table" ] || fail "node-$1 and node-$number compute different owners"
    done
}

# moves OLD-TABLE NEW-TABLE
moves() { paste <(echo "$1") <(echo "$2") | awk '$1 != $2 { printf "shard %d: %s -> %s\n", NR - 1, $1, $2 }'; }

launch_member() { launch "$1" --node-port 0 --seed "${seed:?}" --data-directory "$work/data-$1" --tag role=web; }
kill_member() { { kill -KILL "${nodes[$1]:?}"; wait "${nodes[$1]}" || true; } 2>/dev/null; }

show_shards() {
    local before changes
    agree 1 2 3
    say "three nodes compute the same owners for $shard_count shards:"
    ask 1 shards --count "$shard_count" | indented

    before=$table
    launch_member 4
    agree 1 2 3 4
    changes=$(moves "$before" "$table")
    moved_by_join=$(grep -c . <<<"$changes") || fail "no shard moved when node-4 joined"
    grep -q node-4 <<<"$table" || fail "node-4 got no shard"
    [ "$moved_by_join" -le $((shard_count / 2)) ] || fail "$moved_by_join of $shard_count shards moved when one node joined"
    say "node-4 joins, and $moved_by_join shards move:"
    indented <<<"$changes"

    before=$table
    kill_member 2
    agree 1 3 4
    changes=$(moves "$before" "$table")
    moved_by_death=$(grep -c . <<<"$changes") || fail "no shard moved when node-2 died"
    if grep -q node-2 <<<"$table"; then fail "the dead node-2 still owns a shard"; fi
    say "node-2 is killed with SIGKILL, and $moved_by_death shards move:"
    indented <<<"$changes"
}

# lists_holder NUMBER HOLDER: the first node knows that the second has the whole file
lists_holder() { grep -qE "^model\.bin .*node-$2\b" <<<"$(ask "$1" file list 2>/dev/null)"; }
address_of() { sed -n 's/.*node listens.* address=\([^ ]*\).*/\1/p' "$(log_of "$1")"; }

show_file() {
    local number
    head -c "$file_bytes" /dev/urandom >"$work/model.bin"
    say "node-1 publishes a file, and pins it to the nodes with the tag role=web:"
    ask 1 file put "$work/model.bin" --pin role=web | indented
    for number in 3 4; do wait_for "node-$number fetches the pinned file" lists_holder 1 "$number"; done
    say "node-3 and node-4 have fetched it by themselves:"
    ask 1 file list | indented

    kill_member 1
    say "node-1 is killed too. node-5 joins, and gets the file from the others:"
    launch 5 --node-port 0 --seed "$(address_of 3)" --data-directory "$work/data-5"
    wait_for "node-5 lists the file with its holders" lists_holder 5 3
    ask 5 file get model.bin "$work/copy.bin" | indented
    cmp -s "$work/model.bin" "$work/copy.bin" || fail "the copy from node-5 differs from the original"
    say "the copy is identical to the original"
}

uses_demo() {
    local number
    launch_first --data-directory "$work/data-1"
    for number in 2 3; do launch_member "$number"; done
    show_shards
    show_file
    echo "demo ok: shards=$shard_count moved_by_join=$moved_by_join moved_by_death=$moved_by_death file_bytes=$file_bytes copy_identical=yes"
}
