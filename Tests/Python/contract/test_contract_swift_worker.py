"""The contract holds in a Swift worker."""

import pytest

from contract.suite import Contract

pytestmark = pytest.mark.long


class TestSwiftWorker(Contract):
    runtime = "swift-worker"
