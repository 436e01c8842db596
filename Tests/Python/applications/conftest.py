"""Deployments that end with their test, and a PostgreSQL for each module."""

import contextlib

import pytest


@pytest.fixture
def deployment(processes):
    """`deployment("jobs", NAME="value")` copies that application, and gives its processes these further variables."""
    from applications.deployments import Deployment

    with contextlib.ExitStack() as stack:
        yield lambda name, **variables: stack.enter_context(Deployment(processes, name, variables))


@pytest.fixture(scope="module")
def postgres():
    from applications.postgres import Postgres

    with Postgres() as started:
        yield started
