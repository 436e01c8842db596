"""A proxy of unary gRPC calls on the loopback interface, through which a test sees, holds, changes or fails each call."""

import concurrent.futures
import functools

import grpc
from google.protobuf import descriptor_pool, message_factory
from temporalio.api.common.v1 import GrpcStatus

from support.temporal_player import SERVICES


def channel_to(address):
    options = {"max_receive_message_length": -1, "initial_reconnect_backoff_ms": 100, "max_reconnect_backoff_ms": 500}
    return grpc.insecure_channel(address, options=[(f"grpc.{name}", value) for name, value in options.items()])


class ProxiedCall:
    """For one of our own services, `request` and `forward` need its generated code to be imported."""

    def __init__(self, path, data, context, channel):
        self.path, self.data, self.context, self.channel = path, data, context, channel
        self.method = path.rsplit("/", 1)[1]
        self.metadata = {key: value for key, value in context.invocation_metadata() if key != "user-agent"}

    @property
    def types(self):
        """The classes of the request and of the response."""
        if module := SERVICES.get(self.path.removesuffix(self.method)):
            return [getattr(module, self.method + kind) for kind in ("Request", "Response")]
        method = descriptor_pool.Default().FindServiceByName(self.path.split("/")[1]).methods_by_name[self.method]
        return [message_factory.GetMessageClass(kind) for kind in (method.input_type, method.output_type)]

    @functools.cached_property
    def request(self):
        """The server gets what a hook changes in it."""
        return self.types[0].FromString(self.data)

    def begin(self, channel=None, within=3600):
        """Sends the call on, and returns the future of the response's bytes."""
        data = self.request.SerializeToString() if "request" in vars(self) else self.data
        stub = (channel or self.channel).unary_unary(self.path)
        future = stub.future(data, timeout=min(self.context.time_remaining(), within), metadata=list(self.metadata.items()))
        if not self.context.add_callback(future.cancel):
            future.cancel()
        return future

    def response(self, data=b""):
        return self.types[1].FromString(data)

    def forward(self, channel=None):
        """The server's response. Its error is raised, and reaches the caller unless the hook catches it."""
        return self.response(self.begin(channel).result())

    def fail(self, code, message="the proxy fails this call", reason=None):
        if reason:
            # `google.rpc.ErrorInfo`, with its reason and its domain.
            info = {"type_url": "type.googleapis.com/google.rpc.ErrorInfo", "value": b"\n%c%b\x12\x08raftoral" % (len(reason), reason.encode())}
            self.context.set_trailing_metadata([("grpc-status-details-bin", GrpcStatus(details=[info]).SerializeToString())])
        self.context.abort(code, message)


class Proxy(grpc.GenericRpcHandler):
    """`hook(call)` runs on a thread of its own. It returns a response or its bytes, or None to let the call pass."""

    def __init__(self, address, hook=lambda call: None, credentials=None):
        self.channel, self.hook, self.methods = channel_to(address), hook, []
        threads = concurrent.futures.ThreadPoolExecutor(2000)
        self.server = grpc.server(threads, [self], options=[("grpc.max_receive_message_length", -1), ("grpc.so_reuseport", 0)])
        local = "127.0.0.1:0"
        port = self.server.add_secure_port(local, credentials) if credentials else self.server.add_insecure_port(local)
        self.address = f"127.0.0.1:{port}"
        self.server.start()

    def service(self, details):
        return grpc.unary_unary_rpc_method_handler(functools.partial(self.serve, details.method))

    def serve(self, path, data, context):
        call = ProxiedCall(path, data, context, self.channel)
        self.methods.append(call.method)
        try:
            response = self.hook(call)
            if response is None:
                response = call.begin().result()
        except grpc.FutureCancelledError:
            call.fail(grpc.StatusCode.CANCELLED)
        except grpc.RpcError as error:
            context.set_trailing_metadata([item for item in error.trailing_metadata() or () if item[0].endswith("-bin")])
            call.fail(error.code(), error.details())
        return response if isinstance(response, bytes) else response.SerializeToString()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.server.stop(0).wait()
        self.channel.close()
