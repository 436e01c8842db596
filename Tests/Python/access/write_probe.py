"""A write that shows whether a node accepts a channel's credentials."""

import raftoral_pb2 as pb
import raftoral_pb2_grpc as rpc

PATIENCE = 90


def put(open_channel, key="k", **more):
    return rpc.VariableServiceStub(open_channel).Put(pb.PutRequest(key=key, value=b"1"), timeout=PATIENCE, **more)
