import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages

/// What the caller of an operation learns.
enum OperationStep {
    case started(NexusOutcome)
    /// The operation is over.
    case ended(NexusOutcome)
    /// Without a failure, the handler has accepted the request.
    case cancellationAnswered(failure: [UInt8]?)
}

/// A request that the leader has to bring to the handler.
package struct DueAttempt {
    /// From 1.
    package let number: Int32
    package let isCancellation: Bool
    package let milliseconds: Int64
}

// The state machine of an operation: scheduled, perhaps backing off, perhaps started, and over. It knows no events. An outcome that
// does not fit the state is a benign race, and has no effect: attempts are repeated by a new leader, and overtaken by callbacks.
extension PendingOperation {
    init(_ scheduled: Temporal.NexusOperationScheduledEventAttributes, eventID: Int64, at now: Int64) {
        self.init(
            scheduledEventID: eventID, scheduled: scheduled, scheduledMilliseconds: now,
            attempts: NexusAttempts(dueMilliseconds: now))
    }

    package var isStarted: Bool { startedMilliseconds > 0 }

    /// Names the endpoint by its id and by its name.
    package var endpointKey: String { "\(scheduled.endpointID)/\(scheduled.endpoint)" }

    /// Of the start, or after that of the cancellation.
    package var currentAttempts: NexusAttempts? { isStarted ? cancellation?.attempts : attempts }

    package var dueAttempt: DueAttempt? { currentAttempts?.due(isCancellation: isStarted) }

    /// The first timeout that applies. Schedule-to-close wins over one of the same time.
    package var timeout: (milliseconds: Int64, type: Temporal.TimeoutType)? {
        let whole = scheduled.scheduleToCloseTimeout.milliseconds
        let part = (isStarted ? scheduled.startToCloseTimeout : scheduled.scheduleToStartTimeout).milliseconds
        let partEnd = (isStarted ? startedMilliseconds : scheduledMilliseconds) + part
        if part > 0, whole == 0 || partEnd < scheduledMilliseconds + whole {
            return (partEnd, isStarted ? .startToClose : .scheduleToStart)
        }
        return whole > 0 ? (scheduledMilliseconds + whole, .scheduleToClose) : nil
    }

    /// When `advance` has something to do; `.max`: never.
    var deadlineMilliseconds: Int64 {
        let retry = currentAttempts.flatMap { $0.isBackingOff ? $0.dueMilliseconds : nil }
        return min(retry ?? .max, timeout?.milliseconds ?? .max)
    }

    var byteCount: Int {
        let names = scheduled.endpoint.utf8.count + scheduled.service.utf8.count + scheduled.operation.utf8.count
        let failures = attempts.lastFailure.count + (cancellation?.attempts.lastFailure.count ?? 0)
        return 600 + names + failures + token.utf8.count + scheduled.input.count + scheduled.nexusHeader.byteCount
    }

    // MARK: - Transitions

    /// Precondition: its deadline has come.
    mutating func advance(to now: Int64) -> [OperationStep] {
        if let timeout, timeout.milliseconds <= now {
            let failure = Temporal.Failure(
                message: "operation timed out", failureInfo: .timeoutFailureInfo(.init(timeoutType: timeout.type)))
            return [.ended(NexusOutcome(kind: .timedOut, content: failure.encoded()))]
        }
        if isStarted { cancellation?.attempts.isBackingOff = false } else { attempts.isBackingOff = false }
        return []
    }

    mutating func take(_ end: ExecutionCommand.EndNexusAttempt, at now: Int64) -> [OperationStep] {
        guard end.isCancellation == isStarted, currentAttempts?.dueMilliseconds ?? 0 > 0 else {
            reached("the outcome of a Nexus attempt comes late or twice")
            return []
        }
        let outcome = end.outcome.bounded
        switch outcome.kind {
        case .retry:
            guard dueAttempt?.number == end.attempt else { return [] }
            if isStarted {
                cancellation?.attempts.backOff(after: outcome, at: now)
            } else {
                attempts.backOff(after: outcome, at: now)
            }
            return []
        case _ where isStarted:
            let failure = outcome.kind == .completed ? nil : outcome.content
            cancellation?.attempts.end(failure: failure, at: now)
            return [.cancellationAnswered(failure: failure)]
        case .started:
            start(token: outcome.token, at: now)
            return [.started(outcome)]
        default: return [.ended(outcome)]
        }
    }

    /// A callback may overtake the handler's answer.
    mutating func complete(_ outcome: NexusOutcome, at now: Int64) -> [OperationStep] {
        var end = outcome.bounded
        let begin = end
        end.links = []
        guard !isStarted else { return [.ended(end)] }
        reached("a Nexus callback overtakes the handler's answer")
        start(token: begin.token, at: now)
        return [.started(begin), .ended(end)]
    }

    mutating func start(token: String, at now: Int64) {
        (self.token, startedMilliseconds) = (token, now)
        attempts.end(failure: nil, at: now)
        cancellation?.attempts.dueMilliseconds = now
    }

    /// The handler hears of it once it has started the operation. A second request changes nothing.
    mutating func requestCancel(eventID: Int64, completedID: Int64, at now: Int64) {
        guard cancellation == nil else { return }
        cancellation = OperationCancellation(
            requestedEventID: eventID, completedEventID: completedID, requestedMilliseconds: now,
            attempts: NexusAttempts(dueMilliseconds: isStarted ? now : 0))
    }
}

extension NexusAttempts {
    /// The wait after the first failed attempt of a Nexus request. It doubles with each further one.
    private static let backoffMillisecondsMin: Int64 = 1_000
    /// The wait between two attempts of a Nexus request.
    private static let backoffMillisecondsMax: Int64 = 3_600_000

    func due(isCancellation: Bool) -> DueAttempt? {
        guard dueMilliseconds > 0, !isBackingOff else { return nil }
        return DueAttempt(number: endedCount + 1, isCancellation: isCancellation, milliseconds: dueMilliseconds)
    }

    mutating func backOff(after outcome: NexusOutcome, at now: Int64) {
        let doubled = Self.backoffMillisecondsMin << Int64(min(endedCount, 20))
        let delay = min(max(doubled, outcome.retryAfterMilliseconds), Self.backoffMillisecondsMax)
        end(failure: outcome.content, at: now)
        (dueMilliseconds, isBackingOff) = (now + delay, true)
    }

    /// No attempt follows. Without a failure, this one has succeeded.
    mutating func end(failure: [UInt8]?, at now: Int64) {
        let kept = failure.map { $0.isEmpty ? Temporal.Failure.ofServer("unknown failure").encoded() : $0 }
        self = NexusAttempts(
            endedCount: min(endedCount, .max - 2) + 1, endedMilliseconds: now,
            lastFailure: kept.map { Temporal.Failure.kept($0) } ?? [])
    }
}

extension [String: String] {
    var byteCount: Int { reduce(0) { $0 + $1.key.utf8.count + $1.value.utf8.count } }

    /// Names of headers are in lower case. Of two that differ only in that, the last in their order stays.
    package var withLowerCaseNames: Self {
        var header = Self()
        for (name, value) in ordered(by: { $0.key.utf8.lexicographicallyPrecedes($1.key.utf8) }) {
            header[String(decoding: name.utf8.map { (65...90).contains($0) ? $0 + 32 : $0 }, as: UTF8.self)] = value
        }
        return header
    }
}
