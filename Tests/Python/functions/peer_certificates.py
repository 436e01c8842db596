"""A certificate for scripted peers, and their side of TLS."""

import ssl
import subprocess

import pytest


@pytest.fixture(scope="module")
def certificate(tmp_path_factory):
    path = tmp_path_factory.mktemp("proxy") / "cert.pem"
    words = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=flows.test -addext subjectAltName=DNS:flows.test"
    leaf = ["-addext", "basicConstraints=critical,CA:FALSE", "-keyout", path.with_suffix(".key"), "-out", path]
    subprocess.run(["openssl", *words.split(), *leaf], check=True, capture_output=True)
    return path


def serving(certificate, *protocols):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate, certificate.with_suffix(".key"))
    context.set_alpn_protocols(protocols)
    return context
