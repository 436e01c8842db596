"""Which JWTs a node accepts, and what they allow."""

import hmac
import json
import time

import pytest

from access.audited import await_level
from access.jwt_issuer import Issuer, Key, code, encoded, outcome
from access.tenant_sweep import Tenant
from support.http_client import NAMESPACE, call, metric, send
from support.nodes import Processes, wait_for

VALID = 'raftoral_jwt_signatures_total{result="valid"}'


@pytest.fixture(scope="module")
def issuer():
    with Issuer(*map(Key, ["RS256", "ES384", "ES512", "Ed25519", "Ed448", "ES256"])) as started:
        yield started


@pytest.fixture(scope="module")
def node(program, tmp_path_factory, issuer):
    started = Processes(program, tmp_path_factory.mktemp("jwt"))
    try:
        node = started.node("--bootstrap", *issuer.flags).wait_until_running()
        wait_for("the keys", lambda: code(node, issuer.token()) == "OK")
        yield node
    finally:
        started.end_all()


def over_http(node, token):
    return send(node, "GET", NAMESPACE, Authorization=f"Bearer {token}")


def test_every_algorithm_verifies_its_own_claims_only(node, issuer):
    pairs = [(issuer.keys[0], kind + size) for kind in ("RS", "PS") for size in ("256", "384", "512")]
    pairs += [(key, key.algorithm) for key in issuer.keys[1:]] + [(key, "EdDSA") for key in issuer.keys[3:5]]
    for key, algorithm in pairs:
        token = key.sign(issuer.claims(), alg=algorithm)
        assert (code(node, token), over_http(node, token).status) == ("OK", 200), algorithm
        header, _, signature = token.split(".")
        assert "signature is not" in outcome(node, f"{header}.{encoded(issuer.claims(sub='eve'))}.{signature}")[1], algorithm


def test_what_providers_vary_is_accepted(node, issuer):
    key = issuer.keys[-1]
    tokens = [key.sign(issuer.claims(), **header) for header in ({"kid": None}, {"typ": "JWT"}, {"typ": "application/at+jwt"})]
    tokens += [issuer.token(aud=["other", "flows"]), issuer.token(nbf=time.time() + 30), issuer.token(exp=1e300)]
    tokens += [issuer.token(sub="x" * 1024), issuer.token(groups=[f"{number:036}" for number in range(270)])]
    assert len(tokens[-1]) > 14_000
    for token in tokens:
        assert (outcome(node, token), over_http(node, token).status) == (("OK", ""), 200)
    assert code(node, issuer.token(groups=["x" * 13_000])) == "RESOURCE_EXHAUSTED"


def test_forged_expired_and_foreign_tokens_are_refused(node, issuer):
    key, stranger, claims, good = issuer.keys[-1], Key(), issuer.claims(), issuer.token()
    signed = good.rpartition(".")[0]
    shared = f"{encoded({'alg': 'HS256', 'kid': key.id})}.{encoded(claims)}"
    cases = [
        (stranger.sign(claims, kid=key.id), "signature is not"),
        (stranger.sign(claims, kid=key.id, jwk=stranger.public), "signature is not"),
        (key.sign(claims, alg="ES384"), "signature is not"),
        (f"{signed}.{encoded(bytes(64))}", "signature is not"),
        (f"{signed}.", "signature is not"),
        (f"{encoded({'alg': 'none'})}.{encoded(claims)}.", "algorithm 'none'"),
        (f"{shared}.{encoded(hmac.digest(key.public['x'].encode(), shared.encode(), 'sha256'))}", "algorithm 'HS256'"),
        (issuer.token(exp=time.time() - 1), "expired at 20"),
        (issuer.token(exp=-1e300), "expired at 1970"),
        (issuer.token(exp=None), "no expiry"),
        (issuer.token(exp="never"), "exp is not a number"),
        (issuer.token(nbf=time.time() + 1800), "not valid before"),
        (issuer.token(iat=time.time() + 1800), "not valid before"),
        (issuer.token(iss=issuer.url + "/"), "--oidc-issuer"),
        (issuer.token(iss=None), "--oidc-issuer"),
        (issuer.token(aud=["mail\x1b"]), r"audience 'mail\u{1B}'"),
        (issuer.token(aud=None), "--oidc-audience"),
        *((issuer.token(sub=subject), "needs a subject") for subject in (None, "", "a\nb", "x" * 1025)),
        (key.sign(claims, typ="logout+jwt"), "its type"),
        (key.sign(claims, crit=["b64"]), "crit"),
        (key.sign(json.dumps(claims)[:-1].encode() + b', "s\\u0075b": "eve"}'), "'sub' occurs twice"),
        (key.sign(b'{"a":' * 1000), "nested"),
        (good + "==", "base64url"),
        (good[:-1] + chr(ord(good[-1]) + 1), "base64url"),
        (good + ".x", "3 parts"),
        ("opaque", "not known"),
    ]
    for token, reason in cases:
        # The connection has just been accepted with another token.
        assert code(node, good) == "OK"
        status, message = outcome(node, token)
        assert status == "UNAUTHENTICATED" and reason in message, (reason, message)
        answer = over_http(node, token)
        assert (answer.status, answer.json["message"]) == (401, message)
    assert signed not in node.err.text


def test_without_an_access_file_strangers_and_unproven_peers_get_nothing(node, issuer):
    for method in ["DescribeNamespace", "GetSystemInfo", "/raftoral.ClusterService/Status", "/raftoral.ClusterService/Remove"]:
        assert (code(node, issuer.token()), code(node, None, method)) == ("OK", "UNAUTHENTICATED")
    for token in None, issuer.token(permissions=["temporal-system:admin"]):
        for method in "/raftoral.ClusterService/Join", "/raftoral.RaftService/Forward":
            assert code(node, token, method) == "UNAUTHENTICATED"
    assert send(node, "GET", NAMESPACE).status == 401
    assert code(node, None, "/grpc.health.v1.Health/Check") == "OK"


def test_a_signature_is_checked_once(node, issuer):
    tokens, before = [issuer.token(), issuer.token()], metric(node, VALID)
    for token in tokens * 5:
        assert (code(node, token), over_http(node, token).status) == ("OK", 200)
    assert metric(node, VALID) == before + 2


def test_the_cache_evicts_the_tokens_that_are_not_used(node, issuer):
    used, unused = issuer.token(), issuer.token()
    assert code(node, unused) == "OK"
    # More than 8 MiB.
    for _ in range(600):
        assert code(node, used) == code(node, issuer.token(filler="x" * 10_500)) == "OK"
    before = metric(node, VALID)
    assert (code(node, used), metric(node, VALID)) == ("OK", before)
    assert (code(node, unused), metric(node, VALID)) == ("OK", before + 1)


def test_the_permissions_of_temporal(node, issuer):
    read, work = {"DescribeNamespace", "ListSchedules", "PollWorkflowExecutionUpdate"}, {"DescribeNamespace", "ResetStickyTaskQueue"}
    write = read | work | {"SignalWorkflowExecution"}
    admin = write | {"UpdateNamespace", "RegisterNamespace", "DeleteNamespace"}
    cluster = {"ListNamespaces", "ListClusters", "GetNexusEndpoint", "ListNexusEndpoints", "/raftoral.ClusterService/EndBackup"}
    for permissions, expected in [
        (["shop:read"], read),
        (["shop:worker"], work),
        ([7, "mail", {"a": 1}, "shop:WRITE"], write),
        (["shop:admin"], admin),
        (["bank:admin", "shop:read"], read),
        (["temporal-system:read"], read | {"ListNamespaces"}),
        (["temporal-system:write"], write | {"ListNamespaces"}),
        (["temporal-system:admin"], admin | cluster),
        (["Shop:admin", "system:admin", "*:admin", ":admin", "admin", "shop:admin:x", "shop:owner"], set()),
        ("shop:admin", set()),
    ]:
        token = issuer.token(permissions=permissions)
        codes = {method: code(node, token, method, namespace="shop") for method in sorted(admin)}
        codes |= {method: code(node, token, method) for method in cluster}
        assert {method for method in codes if codes[method] != "PERMISSION_DENIED"} == expected, (permissions, codes)
        assert code(node, token, "GetSystemInfo") == "OK"
    tenant = issuer.token(permissions=["default:admin"])
    assert code(node, tenant, "DeleteNamespace", namespace_id="some-id") == "PERMISSION_DENIED"
    assert code(node, tenant, "DeleteNamespace", namespace="default", namespace_id="some-id") == "INVALID_ARGUMENT"
    assert outcome(node, tenant, namespace="shop")[1].endswith("or the permission shop:read")


def test_an_allowed_call_allows_no_other_method_or_namespace_on_its_connection(node, issuer):
    token = issuer.token(permissions=["here:write", "there:read"])
    allowed = {("here", "ListSchedules"), ("here", "SignalWorkflowExecution"), ("there", "ListSchedules")}
    for namespace in "here", "here", "elsewhere", "", "there", "there", "here":
        for method in "ListSchedules", "SignalWorkflowExecution", "UpdateNamespace":
            assert (code(node, token, method, namespace=namespace) != "PERMISSION_DENIED") == ((namespace, method) in allowed)
        assert code(node, token, "ListNamespaces") == "PERMISSION_DENIED"


def test_only_the_admin_of_the_cluster_deletes_a_namespace_with_limits(node, issuer):
    tenant, root = issuer.token(permissions=["rented:admin"]), issuer.token(permissions=["temporal-system:admin"])
    await_level(Tenant(node, root))
    for limits in {}, {"running": 5}, {"signals": 5000}:
        assert code(node, tenant, "RegisterNamespace", namespace="rented", workflow_execution_retention_period={"seconds": 86400}) == "OK"
        if limits:
            call(node, "POST", "/api/rpc/raftoral.WorkflowService/SetNamespaceLimits", {"namespace": "rented", "limits": limits}, Authorization=f"Bearer {root}")
            status, message = outcome(node, tenant, "DeleteNamespace", namespace="rented")
            assert status == "PERMISSION_DENIED" and "has quotas or limits" in message
        assert code(node, root if limits else tenant, "DeleteNamespace", namespace="rented") == "OK"


def test_groups_subjects_backups_and_expiring_tokens_in_the_access_file(processes, issuer, tmp_path):
    made = processes.run("token", "create", "nightly", "--role", "backup", "--expires-in", "1d", "--save", "nightly")[1]
    lines = 'group "Team #1" reader:default # a comment\nsubject bob admin:shop\n'
    (tmp_path / "access").write_text(made + lines)
    (tmp_path / "cluster").write_text("a-secret-of-all-nodes")
    flags = ["--access-file", "access", "--cluster-token-file", "cluster", "--oidc-groups-claim", "teams", "--oidc-permissions-claim", "may"]
    node = processes.node("--bootstrap", *issuer.flags, *flags).wait_until_running()
    member = issuer.token(teams=["x", "Team #1"])
    wait_for("the keys", lambda: code(node, member) == "OK")
    assert code(node, issuer.token(teams="Team #1")) == code(node, issuer.token(may=["default:read"])) == "OK"
    assert code(node, issuer.token(sub="bob"), namespace="shop") == "NOT_FOUND"
    assert code(node, issuer.token(sub="bob"), "DeleteNamespace", namespace="shop") == "PERMISSION_DENIED"
    nightly = (tmp_path / "nightly").read_text().strip()
    for token in issuer.token(groups=["Team #1"]), issuer.token(sub="Team #1"), issuer.token(teams=["team #1"]), nightly:
        assert code(node, token) == "PERMISSION_DENIED"
    backup = ["backup", "--address", node.address, "--token-file", "nightly", "--out"]
    assert processes.run(*backup, "first")[0] == 0
    assert code(node, member) == "OK"

    (tmp_path / "access").write_text(made.partition("expires=")[0] + "expires=2020-02-29")
    wait_for("the group loses its role", lambda: code(node, member) == "PERMISSION_DENIED")
    assert "the token of nightly expired at 2020-02-29T00:00:00Z" in processes.run(*backup, "second")[2]
