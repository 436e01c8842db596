#!/bin/sh
# backup FOLDER COUNT: writes a backup into FOLDER. Only if that succeeds, it deletes all but the newest COUNT of its backups.
set -eu
case ${2:-} in
    '' | 0* | *[!0-9]*) echo "usage: $0 FOLDER COUNT, with a COUNT from 1" >&2; exit 64 ;;
esac
umask 077
new=raftoral-$(date -u +%Y%m%dT%H%M%SZ).sqlite
raftoral backup --out "$1/$new"
cd "$1"
# With several groups a backup is a folder. One without a manifest was interrupted, and does not count.
# The new one stays, even if the clock was ahead when others were made.
find . -maxdepth 1 -regex '\./raftoral-[0-9]*T[0-9]*Z\.sqlite' ! -name "$new" \( -type f -o -exec test -f {}/manifest \; \) -print |
    sort -r | tail -n "+$2" | xargs -r rm -rv
