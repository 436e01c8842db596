"""The load generator load.c: workflows with one activity, on any server of Temporal's API."""

from __future__ import annotations

import base64
import json
import pathlib
import re
import subprocess
import time
import uuid
from collections.abc import Sequence

from harness.measure import ROOT
from harness.nodes import run

AT_ONCE = 100
# A busy Temporal server leaves some workflows open. With this option they are reported, and the measurement counts.
ALLOW_OPEN = ("-L",)


def build_load(folder: pathlib.Path) -> pathlib.Path:
    program = folder / "load"
    run("cc", "-O2", "-o", program, ROOT / "Benchmarks/harness/load.c", "-lnghttp2")
    return program


def make_jwt(key_set: pathlib.Path) -> str:
    """Returns a token of about 1,000 bytes with RS256 for the audience `bench`, and writes the JWK set of its key."""

    def encoded(data: bytes) -> str:
        return base64.urlsafe_b64encode(data).decode().rstrip("=")

    key = key_set.with_suffix(".key")
    run("openssl", "genrsa", "-out", key, 2048)
    modulus = bytes.fromhex(run("openssl", "rsa", "-in", key, "-noout", "-modulus").partition("=")[2])
    key_set.write_text(json.dumps({"keys": [{"kty": "RSA", "kid": "1", "n": encoded(modulus), "e": "AQAB"}]}))
    ids = [str(uuid.uuid4()) for _ in range(9)]
    claims = {"sub": ids[0], "aud": "bench", "exp": time.time() + 86_400, "permissions": ["default:write"], "groups": ids[1:]}
    claims["iss"] = "bench"
    signed = ".".join(encoded(json.dumps(part).encode()) for part in ({"alg": "RS256", "kid": "1"}, claims))
    return signed + "." + encoded(subprocess.check_output(["openssl", "dgst", "-sha256", "-sign", key], input=signed.encode()))


def load(
    program: pathlib.Path, address: str, pids: Sequence[int], seconds: float, warm_up_seconds: float, at_once: int = AT_ONCE,
    options: Sequence[object] = (),
) -> dict[str, float]:
    """Fails if a workflow is lost or has a wrong result. Times are in milliseconds; `cpu` is that of `pids` for each workflow."""
    text = run(program, "-c", at_once, "-d", seconds, "-w", warm_up_seconds, "-p", ",".join(map(str, pids)), *options, address)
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
