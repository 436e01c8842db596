import RaftoralBase
import RaftoralClusterClient
import RaftoralProtobuf
import RaftoralTemporalMessages
import RaftoralTransport

/// A namespace of a Temporal server, through its public API.
package final class TemporalSource: NamespaceClient {
    package let address: HostPort
    package let namespace: String
    private let context: TransferContext
    private let channel: GRPCChannel
    private let client: NodeClient
    private let timeout: Nanoseconds
    private var pace: CallPace
    private var hasAnswered = false
    private var hasWarned = false
    /// Throws if the import may no longer change the source. A call may wait for minutes, in which an operator undoes the import.
    var requireAuthority: () async throws -> Void = {}

    /// One answer of the server from which an import reads.
    static let answerByteCountMax = 64 << 20
    /// How long an import repeats a call that its source throttles or cannot serve.
    static let retrySecondsMax: UInt64 = 120

    /// The deadline of a call by which an import changes its source. An undo waits that long for the calls of an earlier command.
    static let changeTimeMax = Nanoseconds.seconds(10)

    /// `environment` has the TLS settings and the credentials of the source, and none of the target.
    package init(
        address: HostPort, namespace: String, environment: Environment, callsPerSecond: Int, timeout: Nanoseconds,
        context: TransferContext
    ) {
        self.address = address
        self.namespace = namespace
        self.context = context
        self.timeout = timeout
        pace = CallPace(callsPerSecond: callsPerSecond)
        var environment = environment
        // Temporal Cloud routes calls with an API key by this header.
        if namespace.utf8.allSatisfy({ (0x21...0x7E).contains($0) }) {
            environment.credentials.append(("temporal-namespace", namespace))
        }
        var limits = WireLimits()
        limits.messageByteCountMax = Self.answerByteCountMax
        channel = GRPCChannel(
            environment, target: address, authority: nil, receiver: nil, limits: limits,
            random: SeededRandom(seed: environment.randomSeed))
        client = NodeClient(channel, environment)
    }

    /// How the journal names the source.
    package var name: String { "\(address)/\(namespace)" }
    /// The present limit, which falls when the source throttles.
    package var callsPerSecond: Int { Int(pace.rate) }

    package func close() { client.close() }

    package func call(_ path: String, _ request: [UInt8]) async throws -> [UInt8] {
        let clock = context.environment.clock
        let method = path.split(separator: "/").last ?? ""
        let isChange = ["Terminate", "Patch", "Reset", "Start"].contains { method.hasPrefix($0) }
        let timeout = isChange ? min(timeout, Self.changeTimeMax) : timeout
        // Temporal gives these calls far lower limits of their own, which must not slow the fence down.
        let hasOwnLimit = method.hasPrefix("List") || method.hasPrefix("Count") || method.hasPrefix("DescribeWorker")
        var deadline: Nanoseconds?
        var backoff = Nanoseconds.milliseconds(50)
        while true {
            let wait = pace.reserve(at: clock.now)
            if wait > 0 { await context.pause(wait) }
            if isChange, deadline != nil || wait > .seconds(1) { try await requireAuthority() }
            let status: GRPCStatus
            do throws(GRPCStatus) {
                let answer = try await client.call(path, RawMessage(request), RawMessage.self, timeout: timeout)
                hasAnswered = true
                pace.succeeded()
                return answer.bytes
            } catch {
                status = error
            }
            let end = deadline ?? clock.now + .seconds(Self.retrySecondsMax)
            deadline = end
            guard isRepeated(path, after: status), clock.now < end else { throw failure(status, of: method) }
            let isThrottled = status.code == .resourceExhausted && status.cause != .busyWorkflow && !hasOwnLimit
            if isThrottled {
                pace.throttled(at: clock.now)
            }
            if !hasWarned {
                context.reporter.warn(
                    "the source \(address) answers '\(status)': \(isThrottled ? "slowing down and " : "")trying again")
            }
            hasWarned = true
            await context.pause(backoff)
            backoff = min(2 * backoff, .seconds(5))
        }
    }

    /// Whether a worker polls for a query of the run. The status code does not tell: the server itself rejects the query of a
    /// paused run with `OK`, and a forbidden one with `INVALID_ARGUMENT`, which is also the code of a worker's failure.
    func workerAnswersQuery(of run: Temporal.WorkflowExecution, timeout: Nanoseconds) async -> Bool {
        await context.pause(pace.reserve(at: context.environment.clock.now))
        let request = Temporal.QueryWorkflowRequest(
            namespace: namespace, execution: run, query: .init(queryType: "__stack_trace"))
        let path = Temporal.QueryWorkflowRequest.methodPath
        return await context.environment.executor.outcome { completion in
            weak var sent: ClientCall?
            let call = channel.unary(path, request.encoded(), metadata: Metadata(), timeout: timeout) { result in
                guard case .success(let bytes) = result else { return completion(Self.hasWorkerFailed(sent)) }
                completion((try? Temporal.QueryWorkflowResponse(decoding: bytes))?.queryRejected == nil)
            }
            sent = call
            return { call.cancel() }
        }
    }

    private static func hasWorkerFailed(_ query: ClientCall?) -> Bool {
        let details = query?.responseTrailers.bytes("grpc-status-details-bin").first ?? []
        return NumberedFields(details[...]).parts(StatusField.details).contains {
            $0.text(AnyField.typeURL).hasSuffix("/temporal.api.errordetails.v1.QueryFailedFailure")
        }
    }

    private func isRepeated(_ path: String, after status: GRPCStatus) -> Bool {
        switch status.code {
        case .resourceExhausted: true
        // Temporal does not recognize a repeated reset.
        case _ where path == Temporal.ResetWorkflowExecutionRequest.methodPath: false
        // A source that has never answered is a mistake in the flags, which is reported at once.
        case .unavailable, .deadlineExceeded, .aborted, .cancelled, .unknown, .internalError: hasAnswered
        default: false
        }
    }

    private func failure(_ status: GRPCStatus, of method: Substring) -> TransferFailure {
        let advice =
            switch status.code {
            case .unavailable where !hasAnswered:
                "Check --from. A source with TLS needs --from-tls or --from-tls-ca, and may need --from-tls-cert."
            case .unauthenticated, .permissionDenied:
                "Give an API key by --from-api-key-file, or a certificate by --from-tls-cert, that may write to the namespace."
            case .notFound where status.cause == .unknownNamespace: "--from-namespace gives its name on the source."
            case .resourceExhausted: "Repeat the command with a lower --from-rate."
            case .unavailable, .deadlineExceeded: "Repeat the command when the source answers again."
            default: ""
            }
        return TransferFailure(
            "the source \(name) failed \(method): \(status)" + (advice.isEmpty ? "" : "\n  • \(advice)"),
            // Callers take NOT_FOUND to mean that one run is gone.
            code: status.cause == .unknownNamespace ? nil : status.code)
    }
}
