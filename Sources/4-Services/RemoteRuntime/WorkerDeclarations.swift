import RaftoralBase
import RaftoralCoreMessages
import RaftoralRuntime
import RaftoralTransport

extension WorkerContext {
    /// Nil if the app has no name, and so declares nothing.
    func makeDeclarer(onFailure: @escaping (GRPCStatus) -> Void) -> Declarer? {
        guard registry.app != nil else { return nil }
        return Declarer(
            registry, in: namespace, identity: options.identity, key: String(random.next(), radix: 16), clock: clock,
            log: log
        ) { [channel, namespace] request, completion in
            channel.call(
                DeclareRequest.methodPath, request, DeclareResponse.self, kind: .write, timeout: Declarer.timeout
            ) { result in
                if case .failure(let status) = result { onFailure(status) }
                completion(
                    result.mapError {
                        Declarer.Failure($0.message, isPassing: WorkerError(lasting: $0, namespace: namespace) == nil)
                    })
            }
        }
    }
}

extension WorkerError {
    /// For a refusal of the app's declarations.
    init?(declaring status: GRPCStatus, namespace: String) {
        guard status.code == .permissionDenied else {
            self.init(lasting: status, namespace: namespace)
            return
        }
        let advice = "give it the role 'application' too, which it needs to declare its limits, rates and schedules"
        self = .refused(GRPCStatus(status.code, "\(status.message): \(advice)"))
    }
}
