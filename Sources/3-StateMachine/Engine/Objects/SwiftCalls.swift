import RaftoralBase
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralModel
import RaftoralTemporalMessages

// A call of a Swift class is a Swift run. It has no workflow tasks, so its owner's `End` brings the state.
extension CallPart {
    /// Records the new state as the SDKs do. Returns the failure with which the call has to end instead.
    func willComplete(_ end: Command.End, _ change: borrowing Change) -> Temporal.Failure? {
        guard isOne else { return nil }
        let value = end.state?.list ?? (end.clearsState ? [] : nil)
        if let failure = willComplete(writing: value, change) { return failure }
        if let value { run.append(.markerRecorded(markerName: Self.stateName, details: ["state": value]), change) }
        return nil
    }

    /// Whether the code may have acted on the state that the call has read.
    var hasBegun: Bool {
        guard let function = run.state.function else { return run.state.hasCompletedTask }
        // The history has a step only when that has ended, so the owner must be known to have begun none.
        let isIdle =
            function.ownerIncarnation == 0 || run.state.firstTaskMilliseconds > 0
            || run.trouble.current?.failureType == Wait.notBegun
        return !isIdle || function.epoch.rawValue > function.unexecutedEpoch.rawValue &+ 1
            || run.function?.records.isEmpty == false
    }
}

extension ResetRun {
    /// Whether the new run keeps something that its code has done.
    var keepsWork: Bool {
        guard state.isOfSwift else { return state.hasCompletedTask }
        return (1..<pointID).contains { history.event($0)?.checkpoint != nil }
    }
}

// With a codec, the ids of a Swift run's calls derive from a secret salt. A run that starts again with the same keys needs the same
// one to join its calls. So the salt stays with the workflow id, and counts for the keys with which it was made.
extension SwiftPart {
    func objects(of start: Temporal.WorkflowExecutionStartedEventAttributes) -> RunObjects {
        guard let function = run.state.function, function.followsContract else { return RunObjects() }
        var objects = RunObjects(origin: start.originalExecutionRunID)
        if let seeded = function.keyOrigins.first, seeded.end == StepKeys.Origin.lastEnd { objects.keys = seeded.runID }
        if !start.header.isEmpty {
            let header = HeaderFields(start.header)
            objects.held = header[SDKName.heldHeader] ?? ""
            // A retry and the next run of a cron schedule have the same header, and make calls of their own.
            if start.initiator != .retry, start.initiator != .cronSchedule, let keys = header[HeaderFields.keysName] {
                objects.keys = keys
            }
        }
        if function.saltedKeys.isExactly(objects.base) { objects.salt = Payload(list: function.callSalt) }
        if run.call.isOne {
            objects.arguments =
                (try? Temporal.Payloads(decoding: start.input))?.payloads.dropFirst().map(Payload.init) ?? []
        }
        return objects
    }

    /// The first one counts.
    func keep(salt: Payload) {
        guard let function = run.function, function.objects.salt == nil else { return }
        function.objects.salt = salt
        run.state.function?.callSalt = salt.list
        run.state.function?.saltedKeys = function.objects.base
    }

    func passSalt(to next: inout ExecutionState) {
        guard let function = run.state.function, next.function?.callSalt.isEmpty == true else { return }
        next.function?.callSalt = function.callSalt
        next.function?.saltedKeys = function.saltedKeys
    }
}
