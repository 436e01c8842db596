"""What `make cluster`, `make failover` and `make cluster-stop` do."""

import os
import re
import subprocess

from support.nodes import free_port
from support.reference_data import REPOSITORY
from tooling.make import make


def test_start_failover_stop(program, tmp_path):
    environment = os.environ | {"RAFTORAL": str(program), "RAFTORAL_CLUSTER": str(tmp_path / "cluster")}

    def script(*arguments):
        done = subprocess.run(
            [REPOSITORY / "scripts/cluster.sh", *map(str, arguments)],
            capture_output=True, text=True, env=environment, timeout=600,
        )
        return done.returncode, done.stdout, done.stderr

    def target(*words):
        done = make(program, *words, RAFTORAL_CLUSTER=environment["RAFTORAL_CLUSTER"])
        return done.returncode, done.stdout, done.stderr

    assert script("failover") == (1, "", "cluster: no cluster runs here: start one with 'make cluster'\n")
    assert script("stop") == (0, "no cluster runs here\n", "")
    first = free_port(count=3)
    code, out, err = target("cluster", f"PORT={first}")
    try:
        assert code == 0, out + err
        assert "✓ 3 nodes are one cluster\n" in out and '{"result":832040}\n' in out
        assert re.search(r"\ncharged for a book\n✗ kill -9 .*\n▶ .*\nshipped a book\n✓ the order has shipped, with 1 charge\n", out), out
        assert out.count("voter") == 6
        assert out.endswith(f" http://127.0.0.1:{first}/\n")
        code, _, err = script("start", 3, first)
        assert code == 1 and "a cluster runs already" in err
        code, out, err = target("failover")
        assert code == 0, out + err
        assert "✓ fibonacci(60) = 1548008755920; 60 steps, each recorded once\n" in out
        steps = [int(count) for count in re.findall(r"epoch \d+: (\d+) steps", out)]
        assert sum(steps) == 60 and len(steps) > 1
    finally:
        code, out, err = target("cluster-stop")
    assert (code, out.count("stopped")) == (0, 3), out + err
    assert not (tmp_path / "cluster").exists()


def test_start_that_fails_leaves_nothing(program, tmp_path, processes):
    environment = os.environ | {"RAFTORAL": str(program), "RAFTORAL_CLUSTER": str(tmp_path / "cluster")}
    first = free_port(count=3)
    processes.node("--bootstrap", port=first + 1).wait_until_running()
    done = subprocess.run(
        [REPOSITORY / "scripts/cluster.sh", "start", "3", str(first)],
        capture_output=True, text=True, env=environment, timeout=600,
    )
    assert done.returncode == 1 and "the address is in use" in done.stderr
    assert not (tmp_path / "cluster").exists()
