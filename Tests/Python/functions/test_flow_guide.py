"""The examples of docs/functions/queues.md work, also on a server that skips time."""

import subprocess

from functions.sites import interpreter, needs_raftoral
from support.nodes import PATIENCE
from support.reference_data import REPOSITORY

PYTHON = """
import asyncio
from guide import failures, queues, services
from raftoral.testing import serve_blocking

with serve_blocking(queues.app) as client:
    assert [run.result() for run in [client.start(queues.report, "ada", shelf) for shelf in "abc"]] == [10] * 3
    for run in [client.start(queues.notify, "ada", "hi") for _ in range(8)]:
        run.result()
    assert services.journal == ["mailed hi"] * 8
with serve_blocking(failures.app) as client:
    assert client.start(failures.check_card, cents=900).result() == "add 400 cents"
asyncio.run(queues.release())
"""
TYPESCRIPT = """
const { transpile } = require("/usr/share/nodejs/typescript");
require.extensions[".ts"] = (module, path) =>
  module._compile(transpile(fs.readFileSync(path, "utf8"), { module: "commonjs", target: "es2022" }), path);
const { app, report, notify, serveMail, release } = require("./guide/queues.ts");
const results = (count, start) => Promise.all(Array.from({ length: count }, async () => (await start()).result()));

require("raftoral/testing").serve(app).then(async (environment) => {
  try {
    assert.deepEqual(await results(3, () => report.start({ customer: "ada", shelf: "a" })), [10, 10, 10]);
    await results(8, () => notify.start("ada", "hi"));
    assert.deepEqual(require("./guide/services.ts").journal, Array(8).fill("mailed hi"));
  } finally {
    await environment.close();
  }
  await release();
  await (await serveMail()).close();
});
"""


@needs_raftoral
def test_the_examples_do_what_the_guide_says(processes, language, monkeypatch):
    monkeypatch.setenv("PATH", str(processes.program.parent), prepend=":")
    monkeypatch.setenv("RAFTORAL_ADDRESS", address := processes.node("--bootstrap").wait_until_running().address)
    program = ["-c", PYTHON] if language == "python" else ["-e", TYPESCRIPT]
    subprocess.run([*interpreter(language), *program], cwd=REPOSITORY / "Examples/Functions", timeout=PATIENCE, check=True)
    assert "RaftoralKey" in processes.run("limit", "list", "--address", address)[1]
