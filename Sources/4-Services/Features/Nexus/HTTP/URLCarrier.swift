import RaftoralBase
import RaftoralCluster
import RaftoralEngineMessages
import RaftoralTelemetry
import RaftoralTemporalMessages
import RaftoralTransport

/// Carries attempts of operations and callbacks to URLs, in the order of `CallLine`. Only the leader gets attempts.
///
/// The requests to an endpoint, and their responses:
/// - `POST URL/SERVICE/OPERATION?callback=…` starts an operation. The body is its input. Every attempt has the same
///   `Nexus-Request-Id`. It gets 200 with the result, 201 with `{"token": "…", "state": "running"}`, or 424 with a JSON failure
///   and `Nexus-Operation-State: failed` or `canceled`.
/// - `POST URL/SERVICE/OPERATION/cancel` with `Nexus-Operation-Token`: 202.
///
/// After a 201 the handler POSTs the outcome to the URL in `callback`, like a webhook. It sends along the
/// `Nexus-Callback-*` headers of the start, without this prefix. They hold the callback token, so the handler needs no
/// role. It gets 200 when the outcome is recorded, and 404 if the operation has already ended. After 429 or 503, it
/// should send the outcome again.
///
/// The first of these that matches a response applies:
/// - 2xx to a callback or a cancellation: success; the body is ignored.
/// - an error with a `nexus.HandlerError` in its body: its type decides, not the status.
/// - 401, 403, 404 to a callback or a cancellation: retried, because proxies return these during a deployment, unless
///   it has `Nexus-Request-Retryable: false`. A cancellation fails at attempt 7.
/// - 400, 401, 403, 404, 409, 501: final, unless it has `Nexus-Request-Retryable: true`.
/// - 408, 429, 500, 503, 520: retried, unless it has `Nexus-Request-Retryable: false`.
/// - another status, a redirect, no response, a wrong certificate; the leader's patterns do not permit the URL:
///   retried.
final class URLCarrier: GroupService {
    private enum Ending: String, CaseIterable { case succeeded, retried, failed }

    private let node: NodeContext
    private let gate: AttemptGate?
    private let line = CallLine()
    private var wake: (any ScheduledTimer)?
    private var counts: [NexusCall.Kind: [Ending: UInt64]] = [:]

    init(_ node: NodeContext, _ gate: AttemptGate?) { (self.node, self.gate) = (node, gate) }

    func carry(_ attempt: NexusAttempt) {
        guard case .external(let target)? = attempt.target else { return }
        line.add(attempt, to: (try? OutsideURL(target.url).origin) ?? "")
        sendSoon()
    }

    /// Calls become slow with time, which makes room for others. The lease may have returned, too.
    func reconcile(now: Nanoseconds) { sendNext() }

    /// Attempts come by the thousand from the store. They share one search of the line, and take their turns from the first call on.
    private func sendSoon() {
        guard wake == nil else { return }
        wake = node.clock.schedule(after: 0) { [weak self] in
            self?.wake = nil
            self?.sendNext()
        }
    }

    private func sendNext() {
        while node.phase != .stopped, gate?.isOpen != false, let slot = line.next(now: node.clock.now) {
            slot.attempt.take { [self] task in
                if let task { send(task, in: slot) } else { line.end(slot, isTimedOut: nil) }
                sendSoon()
            }
        }
    }

    /// The slot is free once the outcome is in the log, so the limits also bound the responses in memory.
    private func send(_ task: NexusTask, in slot: CallLine.Call) {
        guard case .external(let target)? = slot.attempt.target else { return line.end(slot, isTimedOut: nil) }
        // The lease may have ended while the task was loaded.
        guard gate?.admitsAttempt() != false else {
            line.end(slot, isTimedOut: nil)
            slot.attempt.putBack()
            return carry(slot.attempt)
        }
        let kind = NexusCall.Kind(task)
        var isTimedOut: Bool?
        let finish = { [self] (outcome: NexusOutcome) in
            note(outcome, of: kind, task.callback)
            slot.attempt.finish(outcome) { [self] _ in
                line.end(slot, isTimedOut: isTimedOut)
                sendSoon()
            }
        }
        let call: NexusCall
        do throws(OutsideFailure) { call = try NexusCall(task, at: target.url, completionURL: completionURL) } catch {
            return finish(.handlerError(type: "BAD_REQUEST", message: "the request cannot be sent: \(error)"))
        }
        // The patterns of this leader may be a mistake that an operator can correct.
        do throws(OutsideFailure) {
            var request = try OutsideRequest(
                to: node.allowedURLs.permit(call.url), fields: call.fields, body: call.body,
                timeout: .milliseconds(UInt64(clamping: task.timeoutMilliseconds)),
                responseByteCountMax: kind == .start ? NexusCall.responseByteCountMax : NexusCall.refusalByteCountMax)
            request.needsBody = kind == .start
            line.shrink(slot, toByteCount: request.body.count + request.responseByteCountMax)
            // A proxy may time out just before this node does.
            let (clock, lateAt) = (node.clock, node.clock.now + request.timeout / 10 * 9)
            guard let client = node.environment.httpClient else { throw OutsideFailure("the node has no HTTP client") }
            let isLossy = kind == .callback && node.configuration.injectedBugs.contains(.dropsUnansweredCallbacks)
            _ = client.post(request) { result in
                isTimedOut = clock.now >= lateAt
                switch result {
                case .success(let response):
                    finish(kind.outcome(of: response, attempt: task.attempt, wallMilliseconds: clock.wallMilliseconds))
                case .failure(let error): finish(isLossy ? NexusOutcome() : .callError(error.description))
                }
            }
        } catch {
            finish(.callError(error.description))
        }
    }

    /// Handlers send the results of operations that they complete later to this URL.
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
        exposition.gauge("raftoral_outside_calls_open", "Calls to URLs that are under way.", line.openCount)
    }
}
