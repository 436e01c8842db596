#!/usr/bin/env bash
# Prints the path of a new Debian 12 with these packages. It is made once, in .build, and callers must not change it. Needs root.
#   debian-tree.sh [PACKAGE…]    DEBIAN_MIRROR names another mirror
set -euo pipefail
cd "$(dirname "$0")/../.."
umask 022
tree=$PWD/.build/debian-12
(($# == 0)) || { minimal=$(scripts/packaging/debian-tree.sh) && tree+=-$(md5sum <<<"$*" | cut -c 1-8); }
mkdir -p .build
# Of two callers one makes it, and the other waits.
exec 9>"$tree.lock"
flock 9
if [ ! -d "$tree" ]; then
    rm -rf --one-file-system "$tree.partial"
    if (($# == 0)); then
        scripts/deps.sh debootstrap
        unshare --mount debootstrap --variant=minbase bookworm "$tree.partial" "${DEBIAN_MIRROR:-http://deb.debian.org/debian}" >/dev/null
    else
        cp -a "$minimal" "$tree.partial"
        cp /etc/{hosts,resolv.conf} "$tree.partial/etc"
        # Mounts, and services that a package starts, end with these namespaces.
        # shellcheck disable=SC2016
        unshare --mount --pid --kill-child sh -c 'mount -t proc proc "$0/proc" && exec chroot "$0" "$@"' "$tree.partial" \
            env DEBIAN_FRONTEND=noninteractive LC_ALL=C TMPDIR=/tmp \
            PATH=/usr/sbin:/usr/bin sh -c 'apt-get update -qq && apt-get install -y -qq --no-install-recommends "$@"' sh "$@" >/dev/null
    fi
    rm -f "$tree.partial"/var/cache/apt/{*.bin,archives/*.deb} "$tree.partial"/var/lib/apt/lists/*_*
    mv "$tree.partial" "$tree"
fi >&2
echo "$tree"
