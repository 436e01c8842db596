import DequeModule
import RaftoralBase
@_spi(Injected) import RaftoralCluster
import RaftoralEngine
import RaftoralTelemetry
import RaftoralTemporalMessages
import RaftoralTransport
import RaftoralWorkflows

/// Carries attempts of operations and callbacks to URLs. The origins take turns, and each has a limit of its own, so that a server
/// which does not answer delays few calls to others. Only the leader gets attempts.
final class URLCarrier: NexusCarrier, GroupService {
    /// Calls to URLs that are under way at once. Further ones wait.
    static let outsideCallCountMax = 64
    /// Calls to one scheme, host and port that are under way at once.
    static let originCallCountMax = 16

    private final class Origin {
        let name: String
        /// Some of them may be withdrawn.
        var attempts: Deque<NexusAttempt> = []
        var withdrawnCount = 0
        var openCount = 0
        var isInLine = false

        init(_ name: String) { self.name = name }
    }

    private enum Ending: String, CaseIterable { case succeeded, retried, failed }

    private let node: NodeContext
    private var origins: [String: Origin] = [:]
    /// Those that have attempts, and room for a call.
    private var line: Deque<Origin> = []
    private var openCount = 0
    private var isSending = false
    private var counts: [NexusCall.Kind: [Ending: UInt64]] = [:]

    init(_ node: NodeContext) { self.node = node }

    func carry(_ attempt: NexusAttempt) {
        guard case .external(let target)? = attempt.target else { return }
        let name = (try? OutsideURL(target.url).origin) ?? ""
        let origin = origins[name] ?? Origin(name)
        origins[name] = origin
        origin.attempts.append(attempt)
        attempt.onWithdrawal = { [weak origin] in
            guard let origin else { return }
            origin.withdrawnCount += 1
            guard 2 * origin.withdrawnCount > origin.attempts.count else { return }
            origin.attempts.removeAll { $0.isWithdrawn }
            origin.withdrawnCount = 0
        }
        settle(origin)
        sendNext()
    }

    private func settle(_ origin: Origin) {
        guard !origin.isInLine else { return }
        if origin.attempts.isEmpty {
            if origin.openCount == 0 { origins[origin.name] = nil }
        } else if origin.openCount < Self.originCallCountMax {
            origin.isInLine = true
            line.append(origin)
        }
    }

    private func sendNext() {
        guard !isSending else { return }
        isSending = true
        defer { isSending = false }
        while openCount < Self.outsideCallCountMax, node.phase != .stopped, let origin = line.popFirst() {
            let attempt = origin.attempts.popFirst()
            origin.isInLine = false
            if attempt != nil { (origin.openCount, openCount) = (origin.openCount + 1, openCount + 1) }
            settle(origin)
            guard let attempt else { continue }
            attempt.take { [self] task in
                guard let task else { return release(origin) }
                send(task, of: attempt) { [self] in release(origin) }
            }
        }
    }

    private func release(_ origin: Origin) {
        (origin.openCount, openCount) = (origin.openCount - 1, openCount - 1)
        settle(origin)
        sendNext()
    }

    /// `done` runs once the outcome is in the log, so the limits also bound the responses in memory.
    private func send(_ task: NexusTask, of attempt: NexusAttempt, done: @escaping () -> Void) {
        guard case .external(let target)? = attempt.target else { return done() }
        let kind = NexusCall.Kind(task)
        let finish = { [self] (outcome: NexusOutcome) in
            note(outcome, of: kind, task.callback)
            attempt.finish(outcome) { _ in done() }
        }
        let call: NexusCall
        do throws(OutsideFailure) { call = try NexusCall(task, at: target.url, completionURL: completionURL) } catch {
            return finish(.handlerError(type: "BAD_REQUEST", message: "the request cannot be sent: \(error)"))
        }
        // The patterns of this leader may be a mistake that an operator can correct.
        do throws(OutsideFailure) {
            let request = try OutsideRequest(
                to: node.allowedURLs.permit(call.url), fields: call.fields, body: call.body,
                timeout: .milliseconds(UInt64(clamping: task.timeoutMilliseconds)),
                responseByteCountMax: NexusCall.responseByteCountMax)
            guard let client = node.environment.httpClient else { throw OutsideFailure("the node has no HTTP client") }
            let isLossy = kind == .callback && node.configuration.injectedBugs.contains(.dropsUnansweredCallbacks)
            _ = client.post(request) { result in
                switch result {
                case .success(let response): finish(kind.outcome(of: response))
                case .failure(let error): finish(isLossy ? NexusOutcome() : .callError(error.description))
                }
            }
        } catch {
            finish(.callError(error.description))
        }
    }

    /// Where handlers send the results of operations that they complete later.
    private var completionURL: String {
        let own = "\(node.environment.network is TLSNetwork ? "https" : "http")://\(node.address)"
        let base = try? OutsideURL(node.configuration.advertisedURL ?? own)
        return (try? base?.appending(NexusRoutes.completionPath).text) ?? ""
    }

    private func note(_ outcome: NexusOutcome, of kind: NexusCall.Kind, _ task: CallbackTask?) {
        let ending: Ending =
            switch outcome.kind {
            case .completed, .started: .succeeded
            case .retry: .retried
            default: .failed
            }
        counts[kind, default: [:]][ending, default: 0] += 1
        guard let task, ending != .succeeded else { return }
        let message = (try? Temporal.Failure(decoding: outcome.content))?.message ?? ""
        node.log(
            .warning, ending == .failed ? "a callback was refused, and is not sent again" : "a callback has failed",
            [
                "namespace": "\(task.namespace)", "workflow": "\(task.workflowID)", "origin": "\(task.callback.origin)",
                "attempt": "\(task.callback.attempts.endedCount + 1)", "reason": "\(message.shortened(to: 300))",
            ])
    }

    func collect(into exposition: inout Exposition) {
        for kind in NexusCall.Kind.allCases {
            for ending in Ending.allCases {
                exposition.counter(
                    "raftoral_outside_calls_total", "Attempts to call a URL.", counts[kind]?[ending] ?? 0,
                    [("kind", kind.rawValue), ("outcome", ending.rawValue)])
            }
        }
        exposition.gauge("raftoral_outside_calls_open", "Calls to URLs that are under way.", openCount)
    }
}
