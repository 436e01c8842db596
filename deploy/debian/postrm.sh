#!/bin/sh
# Data, backups and keys stay, even after a purge, and so does the user that owns them.
set -e
if [ "$1" = purge ]; then
    for unit in raftoral.service 'raftoral@*.service' raftoral-backup.timer raftoral-verify.timer; do
        [ ! -d /etc/systemd/system ] || find /etc/systemd/system -type l -path "*.wants/$unit" -delete
    done
    for folder in /var/lib/raftoral /var/backups/raftoral; do
        [ ! -e "$folder" ] || rmdir "$folder" 2>/dev/null || echo "raftoral: $folder is kept. Delete it if you no longer need the data."
    done
fi
if [ "$1" = remove ] && [ -d /run/systemd/system ]; then
    systemctl --system daemon-reload >/dev/null || true
fi
