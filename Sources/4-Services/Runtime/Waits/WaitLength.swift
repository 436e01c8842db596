import FoundationEssentials
import RaftoralBase
import RaftoralCoreMessages
import RaftoralModel

/// When a wait for a time or a message ends by itself.
enum WaitLength {
    case unlimited
    case lasting(milliseconds: UInt64)
    /// Since 1970.
    case until(milliseconds: Int64)

    init(_ duration: Duration) { self = .lasting(milliseconds: duration.milliseconds) }

    init(until date: Date) {
        let milliseconds = (date.timeIntervalSince1970 * 1000).rounded(.up)
        self = .until(milliseconds: Int64(saturating: milliseconds))
    }

    var isLimited: Bool { rest(at: 0) != nil }

    /// The date as a command has it, by which the wait does not depend on its owner's clock. 0: there is none.
    var end: Int64 { if case .until(let end) = self { max(1, end) } else { 0 } }

    /// Nil: there is no end.
    fileprivate func rest(at now: Int64) -> UInt64? {
        switch self {
        case .unlimited: nil
        case .lasting(let milliseconds): milliseconds
        case .until(let end): end > now ? UInt64(clamping: end.saturatingSum(-now)) : 0
        }
    }
}

extension WorkflowContext {
    /// Marks a wait that continues the one before it.
    private static let extensionID = "raftoral/longer"

    /// Waits durably: for at least `duration`, however often the run changes owners in between.
    ///
    /// A deploy may change the duration. A sleep that has begun is never shortened, and a longer one waits the rest.
    @concurrent
    public func sleep(for duration: Duration, _ key: String = "sleep") async throws {
        handOver(duration, as: "the duration of a sleep")
        try await sleep(WaitLength(duration), key)
    }

    /// Waits durably until `date`, by the cluster's clock. A date in the past ends the wait at once.
    @concurrent
    public func sleep(until date: Date, _ key: String = "sleep") async throws {
        handOver(date, as: "the end of a sleep")
        try await sleep(WaitLength(until: date), key)
    }

    func sleep(_ length: WaitLength, _ key: String) async throws {
        var length = length
        var call = Call(.timer, key)
        if case .lasting(let milliseconds) = length {
            call.durationMilliseconds = Int64(clamping: milliseconds)
        } else {
            call.isDated = true
        }
        call.keepsDuration = ownExecution?.run.format.extendsWaits == false
        _ = try await wait(call, &length)
    }

    /// Waits for a timer, a signal or an update. Returns a record without a value when the time is over.
    /// - Parameter length: gets its end, so that a further wait takes only the rest.
    func wait(_ first: Call, _ length: inout WaitLength, validator: UpdateValidators.Check? = nil) async throws
        -> HistoryEvent
    {
        var call = first
        while true {
            let record = try await waitOnce(call, length, validator)
            let execution = execution.value
            // An earlier wait, which was cancelled, may have received the message.
            let own = execution.branches.caller.anchor.position.flatMap { execution.run.record(at: $0) }
            if case .lasting(let milliseconds) = length, let begun = own?.begunMilliseconds {
                length = .until(milliseconds: begun.saturatingSum(Int64(clamping: milliseconds)))
            }
            guard record.value == nil, execution.run.format.extendsWaits else { return record }
            call.id = Self.extensionID
            call.isDated = true
            if execution.calls.expects(call) { continue }
            // Other code may have acted on the end of the wait.
            if execution.mayHavePassedHere || length.rest(at: record.timeMilliseconds) == 0 { return record }
            if case .lasting = length { return record }
        }
    }

    private func waitOnce(
        _ call: Call, _ length: WaitLength, _ validator: UpdateValidators.Check?
    ) async throws -> HistoryEvent {
        try await awaited(call, length: length, validator: validator) { run, epoch, claim in
            let rest = length.rest(at: execution.value.runtime.clock.wallMilliseconds)
            guard call.kind.isMessage else {
                return .timerStart(
                    .init(
                        run: run, epoch: epoch, position: claim.position, key: call.name,
                        durationMilliseconds: rest ?? 0, endMilliseconds: length.end, call: claim.marks))
            }
            // A run without marks records the trait of a validator, too.
            let traitsAlone = validator == nil ? nil : CallMarks(traitBits: call.traits.rawValue)
            return .signalWait(
                .init(
                    run: run, epoch: epoch, position: claim.position, key: call.name,
                    durationMilliseconds: rest.map { max(1, $0) } ?? 0, isUpdate: call.kind == .update,
                    endMilliseconds: length.end,
                    call: claim.marks ?? traitsAlone))
        }
    }
}
