#!/bin/sh
# verify STATE [FLAGS OF THE NODE]: verifies the archive that the node's settings or flags name, if they name one.
# STATE is the folder of the node's state stores. After a restore, a recovery or a change of the group, they are in STATE.N.
set -eu
[ $# -gt 0 ] || { echo "usage: $0 STATE [FLAGS OF THE NODE]" >&2; exit 64; }
state=$1 previous=
shift
for word; do
    shift
    case $word in --archive=* | --archive-key-file=* | --archive-plain) set -- "$@" "$word" ;; esac
    case $previous in --archive | --archive-key-file) set -- "$@" "$previous=$word" ;; esac
    previous=$word
done

# Only the program knows all forms of its settings.
if raftoral archive list "$@" 2>&1 | grep -F "Missing expected argument '--archive " >/dev/null; then
    echo "The settings name no archive, so there is nothing to verify."
    exit
fi

# The two copies of --deep may be on the node's disk, and must leave it the space for an image.
work=${TMPDIR:-/var/tmp} needed=0
for folder in "$state" "$state".[0-9]*; do
    [ ! -d "$folder" ] || needed=$((needed + 3 * $(du -sm --apparent-size "$folder" | cut -f 1)))
done
# Another group may be larger than this node's.
for bytes in $(raftoral archive list -o json "$@" | grep -o '"imageByteCount" *: *[0-9]*' | tr -dc '0-9\n'); do
    [ $((3 * bytes / 1048576)) -le "$needed" ] || needed=$((3 * bytes / 1048576))
done
[ "$(df -m --output=avail "$work" | tail -n 1)" -lt "$needed" ] || exec raftoral archive verify --deep "$@"
raftoral archive verify "$@"
echo "The log was not replayed: that needs $needed MiB in $work. Free them, or verify on another machine." >&2
exit 1
