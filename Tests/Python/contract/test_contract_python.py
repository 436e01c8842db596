"""The contract holds in Python."""

import pytest

from contract.suite import Contract

pytestmark = pytest.mark.long


class TestPython(Contract):
    runtime = "python"
