"""Certificates of scripts/certs.sh, and the flags that give them to a node."""

import os
import pathlib
import subprocess

from support.reference_data import REPOSITORY

PATIENCE = 90


def make_certificates(folder, **environment):
    subprocess.run(
        [REPOSITORY / "scripts/certs.sh", folder], env={**os.environ, **environment}, check=True, capture_output=True,
        timeout=PATIENCE,
    )
    return pathlib.Path(folder)


def make_expired(certs, folder):
    """Certificates of the same CA: one whose time is over, and one whose time has not come."""
    run = lambda *command: subprocess.run(command, check=True, capture_output=True, timeout=PATIENCE, cwd=folder)
    run("openssl", "req", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=old", "-keyout", "old.key", "-out", "old.csr")
    (folder / "ca.cnf").write_text(
        "[ca]\ndefault_ca=c\n[c]\ndatabase=index\nnew_certs_dir=.\ndefault_md=sha256\npolicy=p\nrand_serial=yes\n"
        "[p]\ncommonName=supplied\n"
    )
    for name, first, last in (("old", "20200101000000Z", "20210101000000Z"), ("early", "20900101000000Z", "20910101000000Z")):
        (folder / "index").write_text("")
        run(
            "openssl", "ca", "-batch", "-config", "ca.cnf", "-cert", certs / "ca.pem", "-keyfile", certs / "ca.key",
            "-startdate", first, "-enddate", last, "-in", "old.csr", "-out", f"{name}.pem", "-notext",
        )
    return folder


def server_flags(certs):
    return ["--tls-cert", certs / "node.pem", "--tls-key", certs / "node.key", "--tls-ca", certs / "ca.pem"]


def peer_flags(certs):
    return ["--peer-tls-cert", certs / "peer.pem", "--peer-tls-key", certs / "peer.key", "--peer-tls-ca", certs / "peer-ca.pem"]
