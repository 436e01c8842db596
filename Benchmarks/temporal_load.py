"""The load generator load.c of the reference data: workflows with one activity, on any server of Temporal's API."""

from __future__ import annotations

import pathlib
import re
from collections.abc import Sequence

from growth_nodes import run
from measure import ROOT

AT_ONCE = 100


def reference_data() -> pathlib.Path:
    return pathlib.Path(run(ROOT / "scripts/reference-data.sh", "temporal").strip())


def build_load(folder: pathlib.Path) -> pathlib.Path:
    run("cc", "-O2", "-D_GNU_SOURCE", "-o", folder / "load", reference_data() / "load.c", "-lnghttp2")
    return folder / "load"


def load(
    program: pathlib.Path, address: str, pids: Sequence[int], seconds: float, warm_up_seconds: float, at_once: int = AT_ONCE
) -> dict[str, float]:
    """Fails if a workflow is lost or has a wrong result. Times are in milliseconds; `cpu` is that of `pids` for each workflow."""
    text = run(program, "-a", "-c", at_once, "-d", seconds, "-w", warm_up_seconds, "-p", ",".join(map(str, pids)), address)
    found = re.search(
        r"(?P<rate>[\d.]+) workflows/s \((?P<count>[1-9]\d*) in.*p50 (?P<p50>[\d.]+) ms, p99 (?P<p99>[\d.]+) ms"
        r".* (?P<cpu>[\d.]+) ms a workflow",
        text,
    )
    assert found, f"no workflow has ended in the measured time: {text}"
    # Further lines report calls that were repeated.
    for line in text.splitlines()[1:]:
        print(line, flush=True)
    return {name: float(value) for name, value in found.groupdict().items()}
