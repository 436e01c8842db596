"""Commands within scripts/testing/sandbox.sh. What they start ends with the sandbox."""

import json
import pathlib
import re
import socket
import subprocess
import time

from support.nodes import PATIENCE, wait_for
from support.reference_data import REPOSITORY

HOME = pathlib.Path.home()
# A rollout restarts three pods, on a machine that also runs the control plane.
LONG_PATIENCE = 5 * PATIENCE

assert socket.gethostname() == "sandbox", "these checks reconfigure their machine: run them by `make release-check`"


def run(script, *, stdin="", within=LONG_PATIENCE):
    return subprocess.run(
        ["bash", "-e", "-o", "pipefail", "-c", script], cwd=HOME, input=stdin, capture_output=True, text=True, timeout=within, check=False)


def shell(script, **options):
    """The standard output of a script that must succeed."""
    done = run(script, **options)
    assert done.returncode == 0, f"{script}\n{done.stdout}{done.stderr}"
    return done.stdout.strip()


def until(what, condition):
    """As `wait_for`, for conditions that start programs."""
    return wait_for(what, lambda: condition() or time.sleep(1), LONG_PATIENCE)


def until_success(script):
    def succeeded():
        nonlocal done
        done = run(script)
        return done.returncode == 0

    done = None
    try:
        until(script, succeeded)
    except AssertionError as error:
        raise AssertionError(f"{error}\n{done.stdout}{done.stderr}") from None
    return done.stdout.strip()


def daemon(command):
    """Its output is in HOME/PROGRAM.log."""
    with open(HOME / f"{command.split()[0]}.log", "a") as log:
        return subprocess.Popen(["bash", "-c", f"exec {command}"], cwd=HOME, stdin=subprocess.DEVNULL, stdout=log, stderr=log)


def printed(page, heading, language="bash"):
    """The blocks of code in a section of the manual."""
    text = (REPOSITORY / "docs/operating" / page).read_text()
    section = re.search(rf"^#+ {re.escape(heading)}.*?(?=^##|\Z)", text, re.MULTILINE | re.DOTALL)[0]
    blocks = re.findall(rf"^```{language}\n(.*?)^```$", section, re.MULTILINE | re.DOTALL)
    assert blocks, section
    return "".join(blocks)


def wait_for_voters(count, flags=""):
    """The node ids by address, once there are `count` members, and all vote and answer."""

    def settled():
        done = run(f"raftoral cluster members --timeout 10 --output json {flags}")
        if done.returncode != 0:
            return None
        view = json.loads(done.stdout)
        ids = {member["address"]: member["nodeID"] for member in view["members"]}
        voters = [sorted(replica["nodeID"] for replica in group["replicas"] if replica["voter"]) for group in view["groups"]]
        is_whole = len(view["members"]) == count and voters == [sorted(ids.values())] * 2
        return is_whole and "silent" not in run(f"raftoral cluster members --timeout 10 {flags} || echo silent").stdout and ids

    return until(f"{count} members vote and answer", settled)
