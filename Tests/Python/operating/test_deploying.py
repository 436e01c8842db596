"""The image and the scripts of deploy/, without an engine or systemd. Tests/Python/deployments runs the real ones."""

import os
import re
import shlex
import shutil
import subprocess

import pytest
import yaml

from support.nodes import PATIENCE, Program, free_port, wait_for
from support.reference_data import REPOSITORY


def printed(page, language):
    return re.findall(rf"^```{language}\n(.*?)^```$", (REPOSITORY / "docs/operating" / page).read_text(), re.MULTILINE | re.DOTALL)


@pytest.mark.skipif(os.geteuid() != 0, reason="the image's user and its volume take root")
def test_the_shortest_compose_file_keeps_its_data_in_the_volume_of_the_image(program, tmp_path):
    """The node runs in `/` as the image's user, and /mnt stands for the volume."""
    stage = dict(re.findall(r"^([A-Z]+) (.*)", (REPOSITORY / "Dockerfile").read_text().rpartition("\nFROM ")[2], re.MULTILINE))
    # With a WORKDIR, a node with `--data-dir data` would no longer find its data.
    assert stage["ENV"] == f"HOME={stage['VOLUME']}" and "WORKDIR" not in stage
    os.chown(tmp_path, 5001, 5001)
    [text] = printed("containers.md", "yaml")
    command = yaml.safe_load(text)["services"]["raftoral-1"]["command"]
    flags = [flag.replace("0.0.0.0:5001", f"127.0.0.1:{free_port()}") for flag in command]
    # That user may not search the directories above the program.
    script = f'exec 9<{program}; mount --bind {tmp_path} /mnt; HOME=/mnt exec setpriv --reuid 5001 /proc/self/fd/9 "$@"'
    node = Program(["unshare", "-m", "sh", "-ec", script, "sh", *flags], "/")
    try:
        wait_for("the node runs", lambda: "Press Ctrl+C" in node.out.text or not node.is_running)
        assert node.is_running and list(tmp_path.glob("raftoral-data/*/identity")), node.err.text
    finally:
        node.end()


def test_one_service_builds_the_image_and_none_pulls_it():
    services = yaml.safe_load((REPOSITORY / "docker-compose.yml").read_text())["services"].values()
    assert sum("build" in service for service in services) == 1
    assert {(service["image"], service["pull_policy"]) for service in services} == {("raftoral", "never")}


def test_the_unit_starts_a_node_with_the_files_of_the_page(processes):
    """Steps 2 and 3 run as printed. The node is node1, alone and on loopback."""
    folder, environment = processes.directory, os.environ | {"PATH": f"{processes.program.parent}:{os.environ['PATH']}"}
    stand_ins = 'nodes=node1; mkdir etc; ssh() { :; }; scp() { local to=${*: -1}; cp "${@:1:$#-1}" "etc/${to##*/}"; }\n'
    script = stand_ins + "".join(printed("deploying.md", "bash")[1:4])
    subprocess.run(["bash", "-ec", script], cwd=folder, env=environment, check=True, timeout=PATIENCE)

    def moved(text):
        return text.replace("/etc/raftoral", f"{folder}/etc").replace("/var/lib/raftoral", f"{folder}/data")

    settings, port = folder / "etc/raftoral.conf", free_port(count=3)
    settings.write_text(moved(settings.read_text()))
    start = re.search(r"ExecStart=/usr/bin/raftoral (.*) \$RAFTORAL_FLAGS", (REPOSITORY / "deploy/raftoral.service").read_text())
    addresses = {"address": port, "peers": port, "client-address": port + 1, "admin-address": port + 2}
    flags = [f"--{name}=127.0.0.1:{number}" for name, number in addresses.items()]
    node = Program([processes.program, *shlex.split(moved(start[1])), *flags, "--bootstrap-expect=1"], folder)
    try:
        wait_for("the node listens", lambda: "Admin server" in node.out.text or not node.is_running)
        assert node.is_running, node.err.text
    finally:
        node.end()


def test_a_purge_removes_the_links_of_all_units(tmp_path):
    kept = ["multi-user.target.wants/other.service", "raftoral-verify.timer"]
    enabled = [f"multi-user.target.wants/raftoral{name}.service" for name in ("", "@a", "@b")]
    enabled += [f"timers.target.wants/raftoral-{name}.timer" for name in ("backup", "verify")]
    units = tmp_path / "etc/systemd/system"
    for name in kept + enabled:
        (units / name).parent.mkdir(parents=True, exist_ok=True)
        (units / name).symlink_to("/dev/null")
    script = re.sub(r"/(etc|var)/", rf"{tmp_path}/\1/", (REPOSITORY / "deploy/debian/postrm.sh").read_text())
    subprocess.run(["sh", "-c", script, "postrm", "purge"], check=True)
    assert sorted(str(path.relative_to(units)) for path in units.rglob("*") if path.is_symlink()) == kept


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


def test_the_weekly_check_measures_the_state_of_a_later_generation(processes):
    folder, flags = processes.directory, [f"--archive={processes.directory}/archive", "--archive-plain"]
    for name in ("archive", "state.1"):
        (folder / name).mkdir()
    processes.node("--bootstrap", *flags).wait_until_running()
    wait_for("the archive has an image", lambda: processes.run("archive", "verify", *flags)[0] == 0)
    with open(folder / "state.1/1.state", "wb") as sparse:
        sparse.truncate(shutil.disk_usage(folder).total)
    environment = os.environ | {"PATH": f"{processes.program.parent}:{os.environ['PATH']}", "TMPDIR": str(folder)}
    command = [REPOSITORY / "deploy/verify.sh", folder / "state", *flags]
    done = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=PATIENCE, check=False)
    assert done.returncode == 1 and "The log was not replayed" in done.stderr, done.stdout + done.stderr
