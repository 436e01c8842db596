#!/bin/sh
# Starts nothing: a new node needs its settings first, and the nodes of a cluster are upgraded one after the other.
set -e
[ "$1" = configure ] || exit 0

getent passwd raftoral >/dev/null ||
    adduser --quiet --system --group --home /var/lib/raftoral --no-create-home raftoral
for folder in /var/lib/raftoral /var/backups/raftoral; do
    [ -e "$folder" ] || [ -L "$folder" ] || install -d -o raftoral -g raftoral -m 700 "$folder"
done

if [ -d /run/systemd/system ]; then
    systemctl --system daemon-reload >/dev/null || true
fi
if [ -n "$2" ]; then
    echo "raftoral: a running node keeps the old program until 'systemctl restart raftoral'."
    echo "raftoral: read /usr/share/doc/raftoral/docs/operating/upgrading.md first."
fi
