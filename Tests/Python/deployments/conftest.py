import pytest

pytest.register_assert_rewrite("deployments.sandbox", "deployments.ledger")
