"""Machines with systemd as PID 1, by systemd-nspawn, on a bridge within the sandbox."""

import os
import pathlib
import shlex
import signal
import uuid

from deployments.sandbox import HOME, daemon, run, shell, until, until_success
from support import run_options

NODES = ["node1", "node2", "node3"]
# So that the manual's commands run as printed.
COMMANDS = {
    "ssh": """
        init=$(pgrep -x systemd -P "$(cat ~/"${1#root@}/pid")")
        exec nsenter -t "$init" -m -n -p -u -i -r -w env -i PATH=/usr/sbin:/usr/bin bash -c "${*:2}"
    """,
    "scp": """
        target=${*: -1}
        for file in "${@:1:$#-1}"; do
            path=${target#*:}
            [[ $path != */ ]] || path+=$(basename "$file")
            ssh "${target%%:*}" "cat >$path" <"$file"
        done
    """,
}


def ssh(node, script):
    return f"ssh {node} {shlex.quote(f'set -e; {script}')}"


def on(node, script):
    return shell(ssh(node, script))


class Machine:
    def __init__(self, name, address):
        self.name = name
        debian = shlex.quote(run_options.value("debian"))
        # As Debian's installer writes it, a machine's own name is a loopback address. The machine has no source for apt.
        shell(f"""
            mkdir -p {name}/{{root,upper,work}}
            mount -t overlay -o lowerdir={debian},upperdir=$PWD/{name}/upper,workdir=$PWD/{name}/work none {name}/root
            sed 's/^.* {name}$/127.0.1.1 {name}/' /etc/hosts >{name}/root/etc/hosts
            rm -f {name}/root/etc/{{hostname,resolv.conf,apt/sources.list}}
            : >{name}/root/etc/machine-id
            ip netns add {name}
            ip link add {name} master machines up type veth peer eth0 netns {name}
            ip -n {name} address add {address}/24 dev eth0
            ip -n {name} link set eth0 up
            ip -n {name} link set lo up
        """)

    def boot(self):
        group = f"/sys/fs/cgroup/{self.name}-{uuid.uuid4().hex[:8]}"
        self.process = daemon(
            f"sh -c 'mkdir {group} && echo $$ >{group}/cgroup.procs && exec \"$@\"' sh env SYSTEMD_NSPAWN_UNIFIED_HIERARCHY=1"
            f" systemd-nspawn -q -b -D {self.name}/root -M {self.name} --register=no --keep-unit --link-journal=no --resolv-conf=off"
            f" --console=passive --network-namespace-path=/run/netns/{self.name} --rlimit=NOFILE=1024:$(ulimit -Hn)"
            " --rlimit=MEMLOCK=65536 --rlimit=NPROC=4096 --rlimit=SIGPENDING=4096")
        (HOME / self.name / "pid").write_text(str(self.process.pid))
        until_success(ssh(self.name, "systemctl is-active -q basic.target"))

    def crash(self):
        os.kill(int(shell(f"pgrep -x systemd -P {self.process.pid}")), signal.SIGKILL)
        until(f"{self.name} is down", lambda: self.process.poll() is not None)

    def print_journal(self):
        print(run(ssh(self.name, "journalctl -n 20 -u 'raftoral*'")).stdout)


def start_machines():
    for name, script in COMMANDS.items():
        path = pathlib.Path("/usr/local/bin", name)
        path.write_text(f"#!/bin/bash -e{script}")
        path.chmod(0o755)
    addresses = {name: f"10.77.0.{number}" for number, name in enumerate(NODES, 1)}
    shell("ip link add machines type bridge; ip address add 10.77.0.254/24 dev machines; ip link set machines up")
    shell("cat >>/etc/hosts", stdin="".join(f"{address} {name}\n" for name, address in addresses.items()))
    machines = [Machine(name, address) for name, address in addresses.items()]
    for machine in machines:
        machine.boot()
    return machines
