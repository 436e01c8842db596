#!/bin/sh
# Starts nothing: a new node needs its settings first, and the nodes of a cluster are upgraded one after the other.
set -e
[ "$1" = configure ] || exit 0

getent passwd raftoral >/dev/null ||
    adduser --quiet --system --group --home /var/lib/raftoral --no-create-home raftoral
for folder in /var/lib/raftoral /var/backups/raftoral; do
    [ -e "$folder" ] || [ -L "$folder" ] || install -d -o raftoral -g raftoral -m 700 "$folder"
done

# dpkg replaces settings that nobody has changed. An upgrade must not make the node need a port that another program may have.
settings=/etc/raftoral/raftoral.conf line='client-address = 127.0.0.1:7233'
if dpkg --compare-versions "${2:-}" le-nl 0.3.0 && grep -qsxF "$line" "$settings"; then
    sed -i "s/^$line\$/# &/" "$settings"
    echo "raftoral: the new port for workers is off. To use it, set client-address in $settings."
fi

if [ -d /run/systemd/system ]; then
    systemctl --system daemon-reload >/dev/null || true
fi
if [ -n "$2" ]; then
    echo "raftoral: a running node keeps the old program until 'systemctl restart raftoral'."
    echo "raftoral: read /usr/share/doc/raftoral/docs/operating/upgrading.md first."
fi
