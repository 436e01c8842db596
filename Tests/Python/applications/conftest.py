"""Deployments that end with their test."""

import contextlib

import pytest


@pytest.fixture
def deployment(processes):
    """`deployment("jobs", NAME="value")` copies that application, and gives its processes these further variables."""
    from applications.deployments import Deployment

    with contextlib.ExitStack() as stack:
        yield lambda name, **variables: stack.enter_context(Deployment(processes, name, variables))
