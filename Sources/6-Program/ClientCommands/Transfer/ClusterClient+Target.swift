import RaftoralBase
import RaftoralTransfer
import RaftoralTransport

extension ClusterClient {
    /// A namespace of the cluster at `--address`, with the command's credentials.
    package func target(namespace: String, _ context: TransferContext) -> ImportTarget {
        ImportTarget(namespace: namespace, context: context) { path, request, timeout in
            let channel = try await signedInChannel()
            do throws(GRPCStatus) {
                // The channel's own repetitions would give a large run too little time.
                let answer = try await channel.call(
                    path, RawMessage(request), RawMessage.self, kind: .once,
                    timeout: max(timeout, .seconds(options.timeout)))
                return .success(answer.bytes)
            } catch {
                var status = error
                status.message =
                    ClientFailure(
                        error, at: options.address.addresses, method: path, isCleartext: !options.security.isTLS
                    ).text
                return .failure(status)
            }
        }
    }
}
