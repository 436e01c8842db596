"""scripts/checks/check_sdk_layers.py finds upward imports and cycles in both SDKs, however they are written."""

import subprocess
import sys

import pytest

from support.reference_data import REPOSITORY

SOUND = {
    "__init__.py": "from ._app import App",
    "_app.py": "import json\nfrom ._wire import channel",
    "_wire/__init__.py": "",
    "_wire/channel.py": "from . import link",
    "_wire/link.py": "from .values import put",
    "_wire/values.py": "",
    "index.ts": 'export * from "./app";',
    "app.ts": 'import { Channel } from "./wire/channel";',
    "wire/channel.ts": 'import { connect } from "node:net";\nimport { put } from "./values";',
    "wire/values.ts": "",
}
PLANTED = [
    ("_wire/values.py", "if TYPE_CHECKING:\n    from .._app import App", "values.py: imports _app.py"),
    ("_wire/values.py", "def late():\n    from .. import _app", "values.py: imports _app.py"),
    ("_wire/values.py", "import raftoral._app", "values.py: imports _app.py"),
    ("_wire/values.py", "from raftoral import App", "values.py: imports __init__.py"),
    ("_wire/values.py", "from .channel import Channel", "_wire/values.py -> _wire/channel.py"),
    ("_other.py", "", "_other.py: is in no layer"),
    ("wire/values.ts", 'import type {\n  App,\n} from "../app";', "values.ts: imports app.ts"),
    ("wire/values.ts", 'let app: import("..").App;', "values.ts: imports index.ts"),
    ("wire/values.ts", 'export type { Channel } from "./channel.js";', "wire/values.ts -> wire/channel.ts"),
]


def check(root, files):
    for name, text in files.items():
        path = root / ("SDKs/Python/raftoral" if name.endswith(".py") else "SDKs/TypeScript/src") / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
    command = [sys.executable, REPOSITORY / "scripts/checks/check_sdk_layers.py", root]
    done = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
    return done.returncode, done.stderr.splitlines()


def test_downward_imports_pass(tmp_path):
    assert check(tmp_path, SOUND) == (0, [])


@pytest.mark.parametrize(("name", "text", "expected"), PLANTED)
def test_a_planted_mistake_is_found(tmp_path, name, text, expected):
    code, [line] = check(tmp_path, SOUND | {name: text})
    assert code == 1 and expected in line
