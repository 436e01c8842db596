"""The completion scripts, in real shells on a terminal."""

import os
import pty
import select
import subprocess

import pytest

from support.nodes import PATIENCE

# Each shell loads the script as `raftoral completion --help` says. A function then shows the completed line instead of running it.
SHOW = "printf '<%s>\\n' \"got $*\""
SHELLS = {
    "bash": ("bash --norc", f"source <($PROGRAM completion bash); raftoral() {{ {SHOW}; }}"),
    "zsh": ("zsh -f", f"autoload compinit; compinit -uD; source <($PROGRAM completion zsh); raftoral() {{ {SHOW}; }}"),
    "installed zsh": (
        "zsh -f",
        f"$PROGRAM completion zsh >_raftoral; fpath=($PWD $fpath); autoload compinit; compinit -uD; raftoral() {{ {SHOW}; }}",
    ),
    "fish": ("fish --no-config", f"$PROGRAM completion fish | source; function raftoral; {SHOW.replace('$*', '$argv')}; end"),
}
COMPLETED = {
    "sched": "schedule",
    "task-queue desc": "task-queue describe",
    "workflow start --task-q": "workflow start --task-queue",
    "workflow list -o js": "workflow list -o json",
    "workflow list --status=fai": "workflow list --status=failed",
    "schedule update nightly --no-pause": "schedule update nightly --no-pause-on-failure",
    "-b --in-mem": "-b --in-memory",
    "status --token-file sec": "status --token-file secret.txt",
    "serve --data-dir sto": "serve --data-dir store",
    "completion fi": "completion fish",
}


def answer(terminal, keys):
    os.write(terminal, keys.encode())
    seen = b""
    while b">" not in seen.partition(b"<got ")[2]:
        assert select.select([terminal], [], [], PATIENCE)[0], seen
        seen += os.read(terminal, 1 << 16)
    return seen.partition(b"<got ")[2].partition(b">")[0].decode()


@pytest.mark.parametrize("shell", SHELLS)
def test_tab_completes_commands_flags_values_and_files(program, tmp_path, shell):
    command, setup = SHELLS[shell]
    for name in ("secret.txt", "story.txt"):
        (tmp_path / name).touch()
    (tmp_path / "store").mkdir()
    environment = {"PATH": os.environ["PATH"], "HOME": str(tmp_path), "TERM": "dumb", "LANG": "C.UTF-8", "PROGRAM": str(program)}
    terminal, device = pty.openpty()
    streams = {"stdin": device, "stdout": device, "stderr": device}
    with subprocess.Popen(["setsid", "--ctty", *command.split()], cwd=tmp_path, env=environment, **streams) as process:
        try:
            assert answer(terminal, f"{setup}; raftoral ready\n") == "ready"
            assert {typed: answer(terminal, f"raftoral {typed}\t\n").rstrip("=/") for typed in COMPLETED} == COMPLETED
        finally:
            process.kill()
            os.close(terminal)
            os.close(device)
