"""The ETL in TypeScript, through a kill, an outage and a deploy."""

import json
import shutil

import pytest
import raftoral

from functions.sites import IS_LONG
from support.nodes import wait_for

DAYS = ["2027-01-01", "2027-01-02", "2027-01-03"]
TABLES = [f"{day}-{shop}" for day in DAYS for shop in ("berlin", "lisbon", "oslo")]
CENTS = 45_000 * 250
DONE = f"Imported {len(TABLES) * CENTS} cents"
# Each call enters the ledger, and a load waits for the file with the name of its day.
NOTE = 'require("node:fs").appendFileSync(`${process.env.DATA}/ledger`, `%s\\n`);'
GATE = 'while (!require("node:fs").existsSync(`${process.env.DATA}/${name.slice(0, 10)}`)) await new Promise((go) => setTimeout(go, 50));'


def test_each_export_is_downloaded_and_loaded_once(deployment):
    etl = deployment("etl")
    (ledger := etl.data / "ledger").touch()

    def noted(verb):
        return sorted(line.split()[1] for line in ledger.read_text().split("\n")[:-1] if line.startswith(verb))

    def await_loads(day):
        wait_for(f"the loads of {day}", lambda: len({name for name in noted("waits") if name.startswith(day)}) == 2)

    etl.edit("systems.ts", "  const line", NOTE % "extract ${day}-${shop}" + "const line")
    etl.edit("systems.ts", "  const draft", NOTE % "waits ${name}" + GATE + NOTE % "load ${name}" + "const draft")
    etl.up()
    await_loads(DAYS[0])
    etl.kill("worker", "import")
    (etl.data / DAYS[0]).touch()
    etl.start("worker")

    await_loads(DAYS[1])
    with etl.outage():
        (etl.data / DAYS[1]).touch()
        wait_for("the loads end", lambda: len(noted("load")) == 5)

    await_loads(DAYS[2])
    etl.kill("worker")
    app = raftoral.App("observer")
    with app.connect_blocking(etl.address) as client:
        run = client.handle(app.remote("importDays", queue="etl"), "import-" + "+".join(DAYS))
        assert run.progress() == {"done": 2, "of": 3, "cents": 6 * CENTS}
    audit = 'if (ctx.patched("audit")) await ctx.step("audit", () => {' + NOTE % "audit ${csv.split('\\n').length}" + "});"
    etl.edit("etl.ts", "  return sum(Object", audit + "return sum(Object")
    etl.run(etl.commands["release"])
    (etl.data / DAYS[2]).touch()
    etl.start("worker")

    assert DONE in etl.run(etl.commands["import"])
    for wrong in DAYS[0], f"{DAYS[0]},{DAYS[1]}":
        assert "give each day once" in etl.run(f"! {etl.commands['import']} {wrong} 2>&1")
    assert (noted("extract"), noted("load"), noted("audit")) == (TABLES, TABLES, ["50000"] * 3)
    tables = {path.stem: sum(json.loads(path.read_text()).values()) for path in etl.data.glob("warehouse/*.json")}
    assert tables == dict.fromkeys(TABLES, CENTS)
    assert [path.stat().st_size > 2 << 20 for path in etl.data.glob("store/*/*")] == [True] * len(TABLES)
    shutil.rmtree(etl.data / "store")


@pytest.mark.skipif(not IS_LONG, reason="for the release check")
def test_one_command_runs_the_import(deployment):
    with deployment("etl").one_command() as program:
        wait_for("the import ends", lambda: DONE in program.out.text)
