"""Plain esbuild, Debian's and the newest, bundles programs with the TypeScript SDK, as an ES module and as CommonJS."""

import shutil
import subprocess

import pytest

from functions.runtimes import bundle, project
from functions.sites import node_command
from operating.chart import tool
from support.nodes import PATIENCE
from support.reference_data import REPOSITORY

FORMATS = {"esm": "bundle.mjs", "cjs": "bundle.cjs"}
BOTH_WAYS = """
import { App } from "raftoral";
import { serve } from "raftoral/testing";
const app = new App("bundled");
const compare = app.function("compare", (ctx) => ctx.step("compare", () => App === require("raftoral").App));
serve(app).then(async (environment) => {
  console.log(await (await compare.start()).result());
  await environment.close();
});
"""


@pytest.fixture(scope="module")
def debian():
    subprocess.run([REPOSITORY / "scripts/deps.sh", "esbuild"], check=True)
    return "/usr/bin/esbuild"


@pytest.fixture
def newest(monkeypatch):
    monkeypatch.setenv("FROM_CONDA", "1")
    return tool("esbuild", "esbuild")


def output(esbuild, source, kind, folder, *flags):
    node_command()
    bundle(esbuild, shutil.copy(source, project()), folder / FORMATS[kind], f"--format={kind}", *flags)
    return subprocess.run(["node", folder / FORMATS[kind]], stdout=subprocess.PIPE, text=True, timeout=PATIENCE, check=True).stdout


@pytest.mark.parametrize("kind", FORMATS)
def test_the_first_example_runs_as_a_bundle(debian, kind, processes, tmp_path, monkeypatch):
    monkeypatch.setenv("RAFTORAL_ADDRESS", processes.node("--bootstrap").wait_until_running().address)
    source = REPOSITORY / "Examples/Functions/order.mts"
    assert output(debian, source, kind, tmp_path) == "charged for a book\nshipped a book\n"


@pytest.mark.parametrize("kind", FORMATS)
@pytest.mark.parametrize(("esbuild", "flags"), [("debian", []), ("debian", ["--minify", "--target=es2020"]), ("newest", [])])
def test_import_require_and_the_test_helper_share_one_copy(request, esbuild, flags, kind, program, tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", str(program.parent), prepend=":")
    (source := tmp_path / "both.js").write_text(BOTH_WAYS)
    assert output(request.getfixturevalue(esbuild), source, kind, tmp_path, *flags) == "true\n"
