"""The Python tests stand in folders by topic, and share code only through helper modules."""

import ast

import pytest

from support.reference_data import REPOSITORY

ROOT = REPOSITORY / "Tests/Python"


def imported_names(node):
    match node:
        case ast.Import(names):
            return [each.name for each in names]
        case ast.ImportFrom(module, names):
            return [f"{module}.{each.name}" for each in names]
        case ast.Call(ast.Name("import_module") | ast.Attribute(attr="import_module"), [ast.Constant(name), *_]):
            return [name]
    return []


def imported_tests(source, tests):
    return {part for node in ast.walk(ast.parse(source)) for name in imported_names(node) for part in name.split(".")} & tests


def test_no_file_imports_a_test():
    sources = {path: path.read_text() for path in ROOT.rglob("*.py")}
    # Some long tests are in files that pytest runs only when they are named.
    tests = {"conftest"} | {path.stem for path, source in sources.items() if "\ndef test_" in source}
    found = {path.name: names for path, source in sources.items() if (names := imported_tests(source, tests))}
    assert not found, "move the shared code into a helper module"


@pytest.mark.parametrize(
    "source",
    [
        "import storage.test_disks",
        "from storage import test_disks as disks",
        "from .test_disks import start",
        "def late(): from storage.test_disks import start",
        "importlib.import_module('storage.test_disks')",
    ],
)
def test_each_form_of_import_is_found(source):
    assert imported_tests(source, {"test_disks"}) == {"test_disks"}


def test_every_file_is_in_a_folder_that_names_its_topic():
    assert [path.name for path in ROOT.glob("*.py")] == ["conftest.py"]
    for folder in {path.parent for path in ROOT.glob("*/*.py")}:
        assert ast.get_docstring(ast.parse((folder / "__init__.py").read_text())), folder
