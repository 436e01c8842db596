"""The flags for calls to URLs, and what a node loads for them."""

import pathlib

import pytest


def has_libcurl(node):
    return "libcurl" in pathlib.Path(f"/proc/{node.process.pid}/maps").read_text()


def test_only_a_node_that_may_call_urls_loads_libcurl(processes):
    flags = ("--bootstrap", "--in-memory")
    plain, calling = processes.node(*flags), processes.node(*flags, "--allow-url", "http://127.0.0.1:*")
    assert [has_libcurl(node.wait_until_running()) for node in (plain, calling)] == [False, True]


def test_a_node_without_libcurl_says_what_to_install(processes, tmp_path):
    (tmp_path / "libcurl.so.4").write_text("no library")
    prefix = ("env", f"LD_LIBRARY_PATH={tmp_path}")
    node = processes.node("--bootstrap", "--in-memory", "--allow-url", "http://127.0.0.1:*", prefix=prefix)
    assert node.wait() == 1
    assert "--allow-url needs libcurl, which cannot be loaded" in node.err.text
    assert "libcurl4" in node.err.text


@pytest.mark.parametrize(
    ("flags", "code", "words"),
    [
        (["--allow-url", "http://127.0.0.1*"], 64, "'http://127.0.0.1*' is no pattern for --allow-url: a * stands for"),
        (["--advertise-url", "localhost:1"], 64, "'localhost:1' is no URL for --advertise-url: it must begin with http://"),
        (["--allow-url", "localhost", "--url-ca", "missing.pem"], 1, "--url-ca: cannot open missing.pem"),
    ],
)
def test_a_wrong_flag_ends_the_start(processes, flags, code, words):
    node = processes.node("--bootstrap", "--in-memory", *flags)
    assert node.wait() == code
    assert words in node.err.text
