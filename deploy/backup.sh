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
# The new one stays, even if the clock was ahead when others were made.
find . -maxdepth 1 -type f -regex '\./raftoral-[0-9]*T[0-9]*Z\.sqlite' ! -name "$new" | sort -r | tail -n "+$2" | xargs -r rm -v
