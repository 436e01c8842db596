"""An access file with a token for each role."""

import hashlib

ROLES = {"board": "reader", "deploy": "operator", "shop": "operator:shop", "root": "admin"}


def access_flags(folder):
    digest = lambda name: hashlib.sha256(f"secret-of-{name}".encode()).hexdigest()
    lines = [f"token {name} sha256:{digest(name)} {role}" for name, role in ROLES.items()]
    (folder / "access").write_text("\n".join([*lines, "cert ada operator"]))
    (folder / "token").write_text("a-token-of-the-cluster")
    return ["--access-file", folder / "access", "--cluster-token-file", folder / "token", "--log-format", "json"]


def bearer(name):
    return {"authorization": f"Bearer secret-of-{name}"}
