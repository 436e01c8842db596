import RaftoralMessages
import RaftoralProtobuf
import RaftoralRouter
import RaftoralTransport

package typealias HealthStatus = HealthCheckResponse.ServingStatus

/// `grpc.health.v1.Health`: the node's readiness, whichever of its services is named.
final class HealthService {
    private let node: NodeContext
    private let readiness: Readiness
    private let server: GRPCServer
    private var watches: [ObjectIdentifier: (stream: ServerStream, service: String, told: HealthStatus)] = [:]

    init(node: NodeContext, readiness: Readiness, server: GRPCServer) {
        self.node = node
        self.readiness = readiness
        self.server = server
    }

    func register(on router: Router) {
        router.serve { [weak self] (call, request: HealthCheckRequest) in
            guard let status = self?.status(of: request.service) else {
                return call.fail(.notFound, "there is no service '\(request.service.prefix(256))' here")
            }
            call.respond(HealthCheckResponse(status: status))
        }
        router.serve(stream: HealthPath.watch) { [weak self] stream in
            stream.onMessage = { [weak self, unowned stream] bytes in
                do throws(DecodingFailure) {
                    self?.watch(try HealthCheckRequest(decoding: bytes).service, stream)
                } catch {
                    stream.finish(GRPCStatus(code: .invalidArgument, message: error.description))
                }
            }
            stream.onHalfClose = { [weak self, unowned stream] in
                guard let self, watches[ObjectIdentifier(stream)] != nil else {
                    return stream.finish(
                        GRPCStatus(code: .invalidArgument, message: "the request of Watch has no message"))
                }
            }
            stream.onEnd = { [weak self, unowned stream] in self?.watches[ObjectIdentifier(stream)] = nil }
        }
    }

    private func watch(_ service: String, _ stream: ServerStream) {
        guard watches[ObjectIdentifier(stream)] == nil else {
            return stream.finish(GRPCStatus(code: .unimplemented, message: "Watch takes one message"))
        }
        guard watches.count < node.limits.telemetry.healthWatchCountMax else {
            return stream.finish(
                GRPCStatus(code: .resourceExhausted, message: "too many calls watch this node's health"))
        }
        let status = status(of: service) ?? .serviceUnknown
        watches[ObjectIdentifier(stream)] = (stream, service, status)
        stream.send(HealthCheckResponse(status: status).encoded())
    }

    /// Tells everybody who watches, where there is something new to tell.
    func changed() {
        for (key, watch) in watches {
            let status = status(of: watch.service) ?? .serviceUnknown
            guard status != watch.told else { continue }
            watches[key]?.told = status
            watch.stream.send(HealthCheckResponse(status: status).encoded())
        }
    }

    /// The node leaves: tells so, and ends what would otherwise never end by itself.
    func leave() {
        changed()
        for watch in watches.values {
            watch.stream.finish(GRPCStatus(code: .unavailable, message: "node \(node.id) is shutting down"))
        }
    }

    /// Nil: no such service.
    private func status(of service: String) -> HealthStatus? {
        guard service.isEmpty || server.serviceNames.contains(service) else { return nil }
        return readiness.isReady ? .serving : .notServing
    }
}
