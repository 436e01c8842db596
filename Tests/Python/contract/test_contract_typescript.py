"""The contract holds in TypeScript."""

import pytest

from contract.suite import Contract

pytestmark = pytest.mark.long


class TestTypeScript(Contract):
    runtime = "typescript"
