"""An import that stops while the target still holds its runs."""

import grpc
import transfer_pb2

from support.grpc_proxy import Proxy

# No worker runs, so the command need not look for one.
GO = ("--yes", "--force")
Code = grpc.StatusCode


def stop_before_the_release(move):
    def hook(call):
        if call.method == "UpdateImport" and call.request.phase == transfer_pb2.IMPORT_PHASE_RELEASING:
            call.fail(Code.INTERNAL)

    with Proxy(move.target, hook) as proxy:
        assert "the proxy fails" in move.run(*GO, "--address", proxy.address, code=1).err.text
