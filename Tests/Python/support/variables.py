"""Reads and writes the variables of a node."""

import raftoral_pb2 as pb


def put(node, key, value, request=None):
    request = pb.PutRequest(key=key, value=value.encode(), request_id=request or f"{key}={value}")
    return node.variables.Put(request, timeout=60).revision


def get(node, key):
    return node.variables.Get(pb.GetRequest(key=key), timeout=60)
