"""scripts/checks/check_swift_api.py and check_imports.py find each kind of mistake in source files."""

import subprocess
import sys

import pytest

from support.reference_data import REPOSITORY

CLOCK = "Sources/1-Foundations/Base/Clock.swift"
SOUND = {
    "Sources/5-Libraries/Raftoral/PublicNames.swift": "public typealias Clock = RaftoralBase.Clock\n",
    CLOCK: "// Time.\npublic struct Clock {\n    public func wait(\n        for time: Int\n    ) {}\n    func tick() {}\n}\n",
    "docs/public-api.txt": "Clock: func wait(for time: Int)\nClock: struct Clock\nClock: typealias Clock\n",
}


def check(folder, files, script="check_swift_api.py"):
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)
    done = subprocess.run(
        [sys.executable, REPOSITORY / "scripts/checks" / script, folder], capture_output=True, text=True, check=False
    )
    return done.returncode, done.stderr


def test_sound_sources_pass(tmp_path):
    assert check(tmp_path, SOUND) == (0, "")


def test_the_type_of_a_public_property_is_public_api(tmp_path):
    types = "public enum Hand {\n    case hour\n}\npublic enum Gear {\n    case small\n}\n"
    _, printed = check(tmp_path, SOUND | {CLOCK: SOUND[CLOCK].replace("func tick() {}", "public var hands: [Hand] { [] }") + types})
    assert "'Clock: var hands: [Hand]' is new" in printed and "'Hand: case hour' is new" in printed and "Gear" not in printed


@pytest.mark.parametrize(
    ("old", "new", "message"),
    [("func tick", "public func tick", "'Clock: func tick()' is new"), ("Int", "Double", "'Clock: func wait(for time: Int)' is gone")],
)
def test_a_change_of_the_public_api_is_named(tmp_path, old, new, message):
    code, printed = check(tmp_path, SOUND | {CLOCK: SOUND[CLOCK].replace(old, new)})
    assert code == 1 and message in printed


@pytest.mark.parametrize(
    ("code", "message"),
    [
        ("import RaftoralBase\nimport RaftoralRaft\n", ""),
        ("import RaftoralRaft\n@_spi(Injected) import RaftoralEngine\n", "A.swift:2: Cluster may not import Engine"),
        ("", "no file of Cluster imports Raft"),
        ("import RaftoralRaft\nuv_run(loop)\n", "outside of Reactor"),
        ("import RaftoralRaft\ntry! open()\n", "'try!' traps"),
        ("import RaftoralRaft\ncommand._dumpHelp()\n", "'._dumpHelp' is underscored"),
        ("import RaftoralRaft\nlogger(.info, line)\n", "passes the rate limit"),
    ],
)
def test_imports_and_calls_follow_the_rules(tmp_path, code, message):
    files = {"Package.swift": 'let imports: KeyValuePairs = [\n    "2-Server/Cluster":\n        "Raft",\n]\n', "Sources/2-Server/Cluster/A.swift": code}
    status, printed = check(tmp_path, files, "check_imports.py")
    assert status == bool(message) and message in printed


def test_no_module_may_import_a_higher_layer(tmp_path):
    table = 'let imports: KeyValuePairs = [\n    "1-Low/Raft": "Cluster",\n    "2-High/Cluster": "",\n]\n'
    files = {"Package.swift": table, "Sources/1-Low/Raft/A.swift": "import RaftoralCluster\n"}
    status, printed = check(tmp_path, files, "check_imports.py")
    assert status == 1 and "1-Low/Raft may not import Cluster, which is in a higher layer" in printed


@pytest.mark.parametrize(("name", "is_light"), [("Model", True), ("Raft", False), ("CSQLite", False), ("Glibc", False)])
def test_a_module_of_workers_imports_only_light_modules(tmp_path, name, is_light):
    table = f'let imports: KeyValuePairs = [\n    "4-Services/Runtime": "{name}",\n]\n'
    files = {"Package.swift": table, "Sources/4-Services/Runtime/A.swift": f"import Raftoral{name}\n"}
    status, printed = check(tmp_path, files, "check_imports.py")
    assert (status, f"Runtime may not import {name}" in printed) == (int(not is_light), not is_light)
