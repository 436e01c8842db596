"""The modules of the web UI import each other in one direction."""

import graphlib
import re

from support.reference_data import REPOSITORY


def test_no_modules_import_each_other_in_a_circle():
    imports = {}
    for path in REPOSITORY.glob("Sources/*/Page/files/*.js"):
        code = re.sub(r"/\*\*.*?\*/", "", path.read_text(), flags=re.DOTALL)
        imports[path.name] = re.findall(r'(?:from |import\()"\./([\w-]+\.js)"', code)
    order = list(graphlib.TopologicalSorter(imports).static_order())
    assert order.index("codec-calls.js") < order.index("api.js")
