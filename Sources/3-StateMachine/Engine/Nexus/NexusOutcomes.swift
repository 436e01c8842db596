import RaftoralEngineMessages
import RaftoralProtobuf
import RaftoralTemporalMessages

extension NexusOutcome {
    /// The token by which a handler names an operation that it has started.
    static let tokenByteCountMax = 4_096
    /// Links that an event of a Nexus operation keeps. Further ones are dropped.
    private static let linkCountMax = 10
    /// A link that an event of a Nexus operation keeps. A longer one is dropped.
    private static let linkByteCountMax = 4_000

    /// The types of handler errors that another attempt would meet again.
    private static let finalTypes = [
        "BAD_REQUEST", "UNAUTHENTICATED", "UNAUTHORIZED", "NOT_FOUND", "CONFLICT", "NOT_IMPLEMENTED",
    ]

    /// The handler could not work on the request.
    package init(handlerFailure failure: [UInt8]) {
        var isFinal = false
        if case .nexusHandlerFailureInfo(let info)? = Temporal.Failure(reading: failure)?.failureInfo {
            isFinal =
                info.retryBehavior == .nonRetryable
                || info.retryBehavior != .retryable && Self.finalTypes.contains(info.type)
        }
        self.init(kind: isFinal ? .failed : .retry, content: failure)
    }

    /// The operation itself has ended without a result.
    package init(operationFailure failure: [UInt8]) {
        let isCanceled = Temporal.Failure(reading: failure)?.isCancellation == true
        self.init(kind: isCanceled ? .canceled : .failed, content: failure)
    }

    package static func handlerError(type: String, message: String) -> Self {
        let failure = Temporal.Failure(message: message, failureInfo: .nexusHandlerFailureInfo(.init(type: type)))
        return Self(handlerFailure: failure.encoded())
    }

    /// The handler has not answered in time.
    package static var upstreamTimeout: Self { handlerError(type: "UPSTREAM_TIMEOUT", message: "upstream timeout") }

    /// What stands for no input or no result.
    package static var nullPayload: [UInt8] {
        Temporal.Payload(metadata: ["encoding": Array("binary/null".utf8)]).encoded()
    }

    /// As an event can hold it.
    package var bounded: Self {
        func failed(_ reason: String) -> Self {
            Self(kind: .failed, content: Temporal.Failure.ofServer(reason).encoded())
        }
        guard token.utf8.count <= Self.tokenByteCountMax, kind != .started || !token.isEmpty else {
            return failed("the handler's operation token must have 1 to \(Self.tokenByteCountMax) bytes")
        }
        var outcome = self
        outcome.links = Array(links.filter { $0.count <= Self.linkByteCountMax }.prefix(Self.linkCountMax))
        if content.count > Validation.payloadByteCountMax {
            if kind == .completed {
                return failed(
                    "the handler's result has \(content.count) bytes; at most \(Validation.payloadByteCountMax) are allowed"
                )
            }
            outcome.content = Temporal.Failure.tooLarge(content, isRetryable: kind == .retry).encoded()
        }
        // SDKs recognise a cancellation by the kind of its failure.
        if kind == .canceled, var failure = Temporal.Failure(reading: outcome.content), !failure.isCancellation {
            failure.failureInfo = .canceledFailureInfo([])
            outcome.content = failure.encoded()
        }
        if kind == .completed, content.isEmpty { outcome.content = Self.nullPayload }
        return outcome
    }

    /// What the last event of a workflow means for those that wait for it.
    init(end: EventAttributes?) {
        func failure(_ message: String, _ info: Temporal.Failure.FailureInfo) -> [UInt8] {
            Temporal.Failure(message: message, failureInfo: info).encoded()
        }
        switch end {
        case .workflowExecutionCompletedEventAttributes(let end):
            self.init(kind: .completed, content: Self.firstPayload(of: end.result))
        case .workflowExecutionFailedEventAttributes(let end): self.init(kind: .failed, content: end.failure)
        case .workflowExecutionCanceledEventAttributes(let end):
            var info = [UInt8]()
            if !end.details.isEmpty { info.appendField(CanceledFailureField.details, end.details) }
            self.init(kind: .canceled, content: failure("operation canceled", .canceledFailureInfo(info)))
        case .workflowExecutionTimedOutEventAttributes:
            self.init(
                kind: .failed, content: failure("operation exceeded internal timeout", .timeoutFailureInfo(.init())))
        default: self.init(kind: .failed, content: failure("operation terminated", .terminatedFailureInfo([])))
        }
    }

    /// An operation has one result, where workflows, updates and activities have a list.
    package static func firstPayload(of payloads: [UInt8]) -> [UInt8] {
        var fields = ProtobufFields(payloads[...])
        guard case (PayloadsField.payloads, .bytes(let first))?? = try? fields.next() else { return [] }
        return Array(first)
    }
}

extension Temporal.Failure {
    fileprivate var isCancellation: Bool { if case .canceledFailureInfo = failureInfo { true } else { false } }
}
