#!/usr/bin/env bash
# Prints the path of promtool, which checks metrics and alert rules: the installed one, or one unpacked from Debian's
# package, so that no Prometheus gets installed and started for the sake of a test.
set -euo pipefail
cd "$(dirname "$0")/../.."
if installed=$(command -v promtool); then
    echo "$installed"
    exit
fi
tools=$PWD/.build/tools
# Of two callers one unpacks it, and the other waits.
exec 9<scripts/testing/promtool.sh
flock 9
if [ ! -x "$tools/usr/bin/promtool" ]; then
    fresh=$(mktemp -d)
    trap 'rm -rf "$fresh"' EXIT
    cd "$fresh"
    log=$fresh/log
    # apt drops its rights where it can, and then needs to write here.
    chmod 777 "$fresh"
    # Since Debian 13 it has its own package.
    download() { apt-get download promtool || apt-get download prometheus; }
    if ! { download || { apt-get update && download; }; } >"$log" 2>&1; then
        cat "$log" >&2
        exit 1
    fi
    mkdir -p "$tools"
    dpkg-deb --fsys-tarfile prom*.deb | tar -x -C "$tools" ./usr/bin/promtool
fi
echo "$tools/usr/bin/promtool"
