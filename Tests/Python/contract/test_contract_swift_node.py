"""The contract holds in a node with Swift code."""

import pytest

from contract.suite import Contract

pytestmark = pytest.mark.long


class TestSwiftNode(Contract):
    runtime = "swift-node"
