import pytest

pytest.register_assert_rewrite("deployments.sandbox", "deployments.ledger")


def pytest_terminal_summary(terminalreporter):
    """The figures of the ledger, for each test that has passed."""
    for report in terminalreporter.getreports("passed"):
        if lines := [line for line in report.capstdout.splitlines() if line.startswith("ledger: ")]:
            terminalreporter.write_line("\n    ".join([report.head_line, *lines]))
