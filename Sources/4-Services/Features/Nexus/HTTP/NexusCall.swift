import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralProtoJSON
import RaftoralTemporalMessages
import RaftoralTransport

/// An attempt as a request of Nexus over HTTP, and what the response means.
struct NexusCall {
    enum Kind: String, CaseIterable {
        case start, cancel, callback

        init(_ task: NexusTask) { self = task.callback != nil ? .callback : task.isCancellation ? .cancel : .start }
    }

    /// The body of a response from a URL that a node reads. An operation with a longer result fails.
    static let responseByteCountMax = 2 << 20
    /// The body of a response to a callback or a cancellation that a node reads. Of a longer one only the status counts.
    static let refusalByteCountMax = 64 << 10
    /// Attempts of a cancellation that get 401, 403 or 404 from something else than a Nexus handler. Its workflow may wait for it.
    static let proxiedCancelAttemptCountMax: Int32 = 7

    private(set) var url: OutsideURL
    private(set) var fields: HTTPFields = []
    private(set) var body: [UInt8] = []

    /// Throws if no node could send the task.
    init(_ task: NexusTask, at endpoint: String, completionURL: String) throws(OutsideFailure) {
        url = try OutsideURL(task.callback?.callback.callback.nexus?.url ?? endpoint)
        var own: HTTPFields = []
        switch task.request.variant {
        case .startOperation(let start):
            // Servers drop empty segments, so the request could reach another operation.
            guard !start.service.isEmpty, !start.operation.isEmpty else {
                throw OutsideFailure("the operation has no service or no name")
            }
            url = try url.appending([start.service, start.operation], parameters: [("callback", completionURL)])
            own = [(NexusHeader.requestID, start.requestID)] + NexusHeader.fields(of: start.links)
            own += Self.ordered(start.callbackHeader).map { (NexusHeader.callbackPrefix + $0.name, $0.value) }
            own += set(NexusContent(payload: start.payload))
        case .cancelOperation(let cancel):
            url = try url.appending([cancel.service, cancel.operation, "cancel"])
            own = [(NexusEndpoints.operationTokenHeader, cancel.operationToken)]
        case nil: own = task.callback.map { set($0) } ?? []
        }
        if task.callback == nil { own.append((NexusHeader.failureSupport, "true")) }
        let given = Self.ordered(task.callback?.callback.callback.nexus?.header ?? task.request.header).filter {
            field in
            field.name != "content-type" && !own.contains { $0.name == field.name }
        }
        fields = own + given
        if !given.contains(where: { $0.name == "user-agent" }) {
            fields.append(("user-agent", "raftoral/\(Version.text)"))
        }
        try OutsideRequest.check(fields)
    }

    private static func ordered(_ header: [String: String]) -> HTTPFields {
        header.ordered { $0.key < $1.key }.map { ($0.key, $0.value) }
    }

    private mutating func set(_ content: NexusContent) -> HTTPFields {
        body = content.body
        return content.type.isEmpty ? [] : [("content-type", content.type)]
    }

    private mutating func set(_ task: CallbackTask) -> HTTPFields {
        let outcome = task.outcome
        let content =
            outcome.kind == .completed
            ? NexusContent(payload: outcome.content)
            : NexusContent(type: "application/json", body: NexusFailureJSON(temporal: outcome.content).json)
        let times = [
            ("nexus-operation-start-time", HTTPResponse.date(milliseconds: outcome.startedMilliseconds)),
            (
                "nexus-operation-close-time",
                task.closedMilliseconds > 0 ? timestampText(milliseconds: task.closedMilliseconds) : nil
            ),
        ]
        let own: HTTPFields = [(NexusHeader.state, outcome.state)] + NexusHeader.fields(ofEncoded: outcome.links)
        return own + set(content) + times.compactMap { name, value in value.map { (name, $0) } }
    }
}

extension NexusCall.Kind {
    func outcome(of response: OutsideResponse, attempt: Int32, wallMilliseconds: Int64) -> NexusOutcome {
        let (status, links) = (response.status, NexusHeader.encodedLinks(in: response.fields))
        let failure = try? NexusFailureJSON(json: response.body)
        switch (self, status) {
        case (.cancel, 200..<300), (.callback, 200..<300): return NexusOutcome(kind: .completed)
        case (.start, 200) where response.isCut:
            let message = "the handler's result has more than \(NexusCall.responseByteCountMax) bytes"
            return .callError(message, isFinal: true)
        case (.start, 200):
            let content = NexusContent(type: response.fields.value(of: "content-type") ?? "", body: response.body)
            do throws(JSONFailure) {
                return NexusOutcome(kind: .completed, content: try content.payload(), links: links)
            } catch {
                return .callError("the handler's result is no payload: \(error)", isFinal: true)
            }
        case (.start, 201):
            guard let token = FlatJSON.text("token", in: response.body) ?? FlatJSON.text("id", in: response.body),
                !token.isEmpty, OutsideRequest.isValue(token)
            else { return .callError("HTTP status 201 without the operation's token in the JSON of the body") }
            return NexusOutcome(kind: .started, token: token, links: links)
        case (.start, 424):
            let isCanceled = (response.fields.value(of: NexusHeader.state) ?? failure?.operationState) == "canceled"
            let failure = failure ?? NexusFailureJSON(message: "HTTP status 424")
            return NexusOutcome(
                kind: isCanceled ? .canceled : .failed, content: failure.temporal(isCanceled: isCanceled))
        default:
            var outcome = error(response, failure, attempt: attempt)
            outcome.retryAfterMilliseconds = RetryAfter.milliseconds(in: response.fields, now: wallMilliseconds)
            return outcome
        }
    }

    private func error(_ response: OutsideResponse, _ given: NexusFailureJSON?, attempt: Int32)
        -> NexusOutcome
    {
        let words = "HTTP status \(response.status)"
        // The type in the body takes precedence (the Nexus specification, "Predefined Handler Errors").
        let stated = response.status >= 400 ? given?.handlerErrorType : nil
        guard let type = stated ?? NexusHeader.errorTypes.first(where: { $0.status == response.status })?.type else {
            return .callError(words + ((300..<400).contains(response.status) ? ": redirects are not followed" : ""))
        }
        var failure = given ?? NexusFailureJSON(handlerError: type, "")
        if failure.message.isEmpty || self == .callback {
            failure.message = words + (failure.message.isEmpty ? "" : ": " + failure.message)
        }
        var isRetryable = response.fields.value(of: NexusHeader.retryable).flatMap { Bool($0.lowercased()) }
        // Proxies answer so while their receiver is replaced. A start fails nevertheless, which its workflow can handle.
        if isRetryable == nil, stated == nil, [401, 403, 404].contains(response.status),
            self == .callback || self == .cancel && attempt < NexusCall.proxiedCancelAttemptCountMax
        {
            isRetryable = true
        }
        return NexusOutcome(handlerFailure: failure.temporal(handlerError: type, isRetryable: isRetryable))
    }
}

extension NexusOutcome {
    /// No response has come, or one that Nexus does not know.
    static func callError(_ message: String, isFinal: Bool = false) -> Self {
        let info = Temporal.ApplicationFailureInfo(type: "CallError", nonRetryable: isFinal)
        let failure = Temporal.Failure(
            message: message.shortened(to: 1_000), failureInfo: .applicationFailureInfo(info))
        return Self(kind: isFinal ? .failed : .retry, content: failure.encoded())
    }

    /// The header of a completion names the outcome by this word.
    var state: String { kind == .completed ? "succeeded" : kind == .canceled ? "canceled" : "failed" }
}
