#!/usr/bin/env bash
# Runs a command as root of a Debian 12 with podman, containerd and systemd-nspawn, in its own namespaces and control groups.
# It has no route out. The repository and the kernel's global settings are read-only, and all its processes end with the command.
# Its files stay in .build/sandboxes/NAME, where `home` is its working directory. It exits with 77 if this machine cannot run it.
#   sandbox.sh [--online] [--cgroup2] NAME COMMAND…
#     --online     shares the network of this machine, for apt. The command must not configure it
#     --cgroup2    shows the command only the unified hierarchy, for systemd
# The command finds $RAFTORAL as `raftoral`, the tools of .build/conda, the Python of the tests, and the toolchain in /opt/swift/usr.
set -euo pipefail
cd "$(dirname "$0")/../.."
repository=$PWD arguments=("$@") is_online='' is_unified=''
while :; do
    case ${1:-} in
        --online) is_online=1 ;;
        --cgroup2) is_unified=1 ;;
        *) break ;;
    esac
    shift
done
[[ $# -ge 2 && $1 =~ ^[a-z0-9-]+$ ]] || { echo "usage: $0 [--online] [--cgroup2] NAME COMMAND…" >&2; exit 64; }
folder=$repository/.build/sandboxes/$1
shift
not_run() { echo "$1"; exit 77; }

# Prints the folder in /sys/fs/cgroup and the group of this process, for each hierarchy.
hierarchies() { sed -E 's/^0::/0:unified:/; s/^[0-9]+:(name=)?([^:]*):/\2 /' /proc/self/cgroup; }

start() {
    [ "$(id -u)" = 0 ] || not_run "it needs root"
    [[ -f /sys/fs/cgroup/memory/tasks && -f /sys/fs/cgroup/unified/cgroup.procs ]] ||
        not_run "it needs cgroup v1 beside /sys/fs/cgroup/unified (systemd.unified_cgroup_hierarchy=0)"
    local name path file namespaces=(--mount --pid --uts --ipc --cgroup)
    [ -n "$is_online" ] || namespaces+=(--net)
    SANDBOX_SYSTEM=$(scripts/packaging/debian-tree.sh podman runc netavark aardvark-dns catatonit iptables iproute2 systemd-container \
        containerd containernetworking-plugins conntrack curl openssl procps python3 git)
    SANDBOX_PYTHON=$("$(scripts/venv.sh)" -c 'import sys; print(sys.base_prefix)')
    SANDBOX_TOOLCHAIN=$(swift -print-target-info | sed -n 's|.*"runtimeResourcePath": "\(.*\)/lib/swift".*|\1|p')
    export SANDBOX_SYSTEM SANDBOX_PYTHON SANDBOX_TOOLCHAIN

    groups=()
    trap remove_groups EXIT
    while read -r name path; do
        groups+=("/sys/fs/cgroup/$name$path/raftoral-sandbox-$$")
        mkdir "${groups[-1]}"
        [ "$name" != cpuset ] || for file in cpuset.{cpus,mems}; do cat "${groups[-1]}/../$file" >"${groups[-1]}/$file"; done
        # By default the whole group would get as much of a busy machine as one process outside.
        [ ! -f "${groups[-1]}/cpu.shares" ] || echo $((8 * 1024)) >"${groups[-1]}/cpu.shares"
    done < <(hierarchies)
    (
        for path in "${groups[@]}"; do echo "$BASHPID" >"$path/cgroup.procs"; done
        exec unshare "${namespaces[@]}" --kill-child scripts/testing/sandbox.sh "${arguments[@]}"
    ) <&0 &
    trap 'kill -KILL $!; exit 130' INT TERM
    wait $!
}

# A group is busy until the kernel has ended its last process.
remove_groups() {
    for _ in {1..60}; do
        [[ $(LC_ALL=C find "${groups[@]}" -depth -type d -exec rmdir {} + 2>&1) == *busy* ]] || break
        sleep 1
    done
}

mount_kernel_files() {
    local name
    mount -t proc proc proc
    mount --bind proc/sys proc/sys
    [ -n "$is_online" ] || mount --bind proc/sys/net proc/sys/net
    mount -o remount,bind,ro proc/sys
    mount -t sysfs -o ro sysfs sys
    if [ -n "$is_unified" ]; then
        mount -t cgroup2 cgroup2 sys/fs/cgroup
    else
        mount -t tmpfs tmpfs sys/fs/cgroup
        while read -r name _; do
            [ "$name" = unified ] || mount --mkdir -t cgroup -o "${name/systemd/none,name=systemd}" cgroup "sys/fs/cgroup/$name"
        done < <(hierarchies)
    fi
    mount --rbind /dev dev
    mount -t tmpfs tmpfs dev/shm
    mount -t tmpfs tmpfs run
}

enter() {
    mkdir -p "$folder"/{root,upper,work,home,lib}
    mount -t overlay -o "lowerdir=$SANDBOX_SYSTEM,upperdir=$folder/upper,workdir=$folder/work" overlay "$folder/root"
    [ -z "${RAFTORAL:-}" ] || install "$RAFTORAL" "$folder/root/usr/local/bin/raftoral"
    cd "$folder/root"
    mount_kernel_files
    # An overlay cannot hold the overlays of containers.
    mount --mkdir --bind "$folder/home" sandbox
    mount --bind "$folder/lib" var/lib
    mount --mkdir -o bind,ro "$repository" ".$repository"
    mount --mkdir -o bind,ro "$SANDBOX_TOOLCHAIN" opt/swift/usr
    [ "$SANDBOX_PYTHON" = /usr ] || mount --mkdir -o bind,ro "$SANDBOX_PYTHON" ".$SANDBOX_PYTHON"
    if [ -n "$is_online" ]; then
        cp /etc/{hosts,resolv.conf} etc
    else
        echo "nameserver 127.0.0.1" >etc/resolv.conf
        echo "127.0.0.1 localhost sandbox" >etc/hosts
    fi
    pivot_root . mnt
    hash -r
    umount --lazy /mnt
    mount --make-rshared /
    hostname sandbox
    [ -n "$is_online" ] || ip link set lo up
    cd /sandbox
    local tools=("$repository"/.build/conda/*/bin)
    exec env -i HOME=/sandbox LANG=C.UTF-8 TERM="${TERM:-dumb}" RAFTORAL=/usr/local/bin/raftoral \
        PATH="/usr/local/bin:$repository/.venv/bin:/usr/sbin:/usr/bin$(printf ':%s' "${tools[@]}")" catatonit -- "$@"
}

umask 022
if [[ $$ == 1 && -n ${SANDBOX_SYSTEM:-} ]]; then enter "$@"; else start; fi
