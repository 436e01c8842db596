"""The commands of docs/operating/deploying.md, on machines in network namespaces.

Each machine has a folder instead of a file system, and functions stand in for ssh, apt and systemd. They run the commands of the
units in deploy/.
"""

import os
import re
import subprocess
import sys

import pytest

from support.namespaces import Machines
from support.nodes import PATIENCE, free_port
from support.reference_data import REPOSITORY

NODES = ["node1", "node2", "node3"]
STAND_INS = r"""
scp() { local to=${*: -1}; to=${to#root@}; cp "${@:1:$#-1}" "$TOP/${to/:/}"; }
ssh() {
    (cd "$TOP/${1#root@}" && ip netns exec "$PREFIX${1#root@}" bash -ec "${*:2}")
}
apt-get() { [ "$1" = update ] || { ls "${*: -1}" && mkdir -p etc/raftoral var/lib/raftoral var/backups/raftoral; }; }
chgrp() { :; }
systemctl() {
    local unit=$TOP/units/${*: -1}
    case $unit in *.timer) test -f "$unit"; return ;; esac
    set -a; . etc/default/raftoral; . <(sed -n 's/^Environment=//p' "$unit.service"); set +a
    if [ "$1" = start ]; then eval "$(sed -n 's/^ExecStart=//p' "$unit.service")"; return; fi
    grep -x Type=notify "$unit.service"
    eval "python3 -c \"\$NOTIFIED\" $(sed -n 's/^ExecStart=//p' "$unit.service")" || { cat node.log; exit 1; }
}
export -f apt-get chgrp systemctl
"""
NOTIFIED = r"""
import socket, subprocess, sys
manager = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
manager.bind("\0manager")
manager.settimeout(120)
subprocess.Popen(["env", "NOTIFY_SOCKET=@manager", *sys.argv[1:]], stdout=open("node.log", "w"), stderr=subprocess.STDOUT)
while manager.recv(99) != b"READY=1":
    pass
"""
CHECKS = r"""
until [ "$(raftoral cluster members | grep -cE 'voter|leader')" = 3 ]; do sleep 0.1; done
until curl -fs --noproxy '*' http://node1:9090/readyz; do sleep 0.1; done
unset RAFTORAL_ADDRESS RAFTORAL_TLS_CA RAFTORAL_TOKEN_FILE
temporal workflow start --type Order --task-queue shop --workflow-id first
raftoral workflow describe first
if TEMPORAL_API_KEY= raftoral workflow list; then exit 1; fi
openssl verify -x509_strict -purpose sslserver -CAfile ca.pem node2.pem
"""


def in_folders(text):
    return re.sub(r"(?<![\w:])/(etc|var|tmp)/", r"./\1/", text)


@pytest.mark.long
def test_the_page_leads_to_a_secured_cluster_with_backups(program, tmp_path):
    blocks = re.findall(r"^```bash\n(.*?)^```$", (REPOSITORY / "docs/operating/deploying.md").read_text(), re.MULTILINE | re.DOTALL)
    for folder in ["units", "desk", *(f"{node}/{name}" for node in NODES for name in ("tmp", "etc/default"))]:
        (tmp_path / folder).mkdir(parents=True)
    (tmp_path / "desk/raftoral_1_all.deb").touch()
    for unit in (REPOSITORY / "deploy").glob("raftoral*.*"):
        text = in_folders(unit.read_text()).replace("/usr/libexec/raftoral/backup", str(REPOSITORY / "deploy/backup.sh"))
        (tmp_path / "units" / unit.name).write_text(text.replace("/usr/bin/raftoral", "raftoral"))
    machines = Machines(["desk", *NODES])
    environment = os.environ | {
        "PATH": f"{program.parent}:{os.path.dirname(sys.executable)}:{os.environ['PATH']}", "HOME": str(tmp_path),
        "TOP": str(tmp_path), "PREFIX": machines.prefix, "TEMPORAL_VERSION_CHECK_DISABLED": "1", "NOTIFIED": NOTIFIED,
    }
    # In a PID namespace, the nodes end with the script.
    script = ["unshare", "--pid", "--mount-proc", "--kill-child", "timeout", 2 * PATIENCE, "bash", "-exc"]
    script.append(STAND_INS + in_folders("".join(blocks)) + CHECKS)
    try:
        done = subprocess.run(
            machines.command("desk", *script), cwd=tmp_path / "desk", env=environment, capture_output=True, text=True,
            check=False)
    finally:
        machines.close()
    assert done.returncode == 0, done.stdout + done.stderr[-4000:]
    assert f"https://node1:5001/#token={(tmp_path / 'desk/admin.token').read_text()}" in done.stdout
    assert not list(tmp_path.glob("node*/etc/raftoral/admin.token"))
    assert len(list((tmp_path / "node3/var/backups/raftoral").glob("raftoral-*.sqlite"))) == 1


def test_old_backups_go_only_after_a_new_one(processes):
    node = processes.node("--bootstrap", "--in-memory").wait_until_running()
    folder = processes.directory
    names = ["by-hand.sqlite", *(f"raftoral-{year}0101T000000Z.sqlite" for year in (2001, 2002, 2999))]
    for name in names:
        (folder / name).touch()
    # That of several groups is a folder.
    (folder / names[1]).unlink()
    (folder / names[1]).mkdir()
    (folder / names[1] / "manifest").touch()

    def backup(address, count):
        environment = os.environ | {"PATH": f"{processes.program.parent}:{os.environ['PATH']}", "RAFTORAL_ADDRESS": address}
        done = subprocess.run([REPOSITORY / "deploy/backup.sh", folder, count], env=environment, timeout=PATIENCE, check=False)
        return done.returncode, sorted(path.name for path in folder.iterdir())

    assert backup(f"127.0.0.1:{free_port()}", "1") == (4, names)
    assert backup(node.address, "0") == (64, names)
    code, (by_hand, new, newest) = backup(node.address, "2")
    assert (code, by_hand, newest) == (0, names[0], names[3]) and (folder / new).stat().st_size > 0
