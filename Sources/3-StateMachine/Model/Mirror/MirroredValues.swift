import RaftoralBase
import RaftoralCoreMessages

// The parts of a run as messages, and back. `MirrorTests` fails for a field of a run that is missing here.

extension RunBeginning {
    init(_ run: WorkflowRun) {
        self.init(
            workflowID: run.workflowID, type: run.type, version: run.version, input: run.input,
            requestID: run.requestID, trace: run.trace, startedMilliseconds: run.startedMilliseconds, uuid: run.uuid,
            hasUniqueKeys: run.hasUniqueKeys, namesCalls: run.namesCalls, followsContract: run.followsContract,
            keyOrigins: run.keyOrigins.map {
                MirroredOrigin(
                    name: $0.name, end: $0.end, keyNumbers: $0.keyNumbers.ordered(), keepsListed: $0.keepsListed)
            }, objects: run.objects, storesAttempts: run.storesAttempts)
        scheduledMilliseconds = run.scheduledMilliseconds
    }
}

extension RunHead {
    init(_ run: WorkflowRun, _ conditions: RunConditions) {
        self.init(
            owner: run.owner, ownerIncarnation: run.ownerIncarnation, epoch: run.epoch,
            unexecutedEpoch: run.unexecutedEpoch, status: run.status, stalled: run.stalled, isDue: run.isDue,
            isPaused: run.isPaused, cancelIndex: run.cancelIndex, cancelReason: run.cancelReason,
            admitted: run.admittedUpdates.map(\.index), isFrozen: conditions.isFrozen,
            awaitsRelease: conditions.awaitsRelease, isAlone: conditions.isAlone,
            executedIndex: conditions.executedIndex)
    }
}

extension WorkflowRun {
    convenience init(_ id: RunID, _ beginning: RunBeginning) {
        self.init(
            Command.Start(
                workflowID: beginning.workflowID, type: beginning.type, version: beginning.version,
                input: beginning.input, requestID: beginning.requestID, trace: beginning.trace),
            ApplyContext(group: id.group, index: id.index, timeMilliseconds: beginning.startedMilliseconds))
        uuid = beginning.uuid
        scheduledMilliseconds = beginning.scheduledMilliseconds
        hasUniqueKeys = beginning.hasUniqueKeys
        namesCalls = beginning.namesCalls
        followsContract = beginning.followsContract
        storesAttempts = beginning.storesAttempts
        objects = beginning.objects ?? RunObjects()
        keyOrigins = beginning.keyOrigins.map {
            StepKeys.Origin(name: $0.name, end: $0.end, keyNumbers: Set($0.keyNumbers), keepsListed: $0.keepsListed)
        }
    }

    func take(_ head: RunHead) {
        owner = head.owner
        ownerIncarnation = head.ownerIncarnation
        epoch = head.epoch
        unexecutedEpoch = head.unexecutedEpoch
        status = head.status
        stalled = head.stalled
        isDue = head.isDue
        isPaused = head.isPaused
        cancelIndex = head.cancelIndex
        cancelReason = head.cancelReason
        let admitted = Set(head.admitted)
        admittedUpdates.removeAll { !admitted.contains($0.index) }
    }
}

extension MirroredRecord {
    init(_ record: HistoryEvent, _ inbox: RunInbox) {
        let isMessage = record.kind.isMessage
        self.init(
            position: record.position, kind: UInt32(record.kind.rawValue), key: record.key, value: record.value,
            failure: record.failure, attempt: record.attempt, epoch: record.epoch, index: record.index,
            timeMilliseconds: record.timeMilliseconds, fireAtMilliseconds: record.fireAtMilliseconds,
            isPending: record.isPending, begunCount: record.begunCount, hasUsedUpAttempts: record.hasUsedUpAttempts,
            isFinal: record.isFinal, undoneKey: record.undoneKey, call: record.call,
            begunMilliseconds: record.begunMilliseconds.map { [$0] } ?? [],
            arrival: isMessage ? Int64(inbox.arrivals[record.position] ?? 0) : 0,
            updateID: isMessage ? inbox.openUpdate(at: record.position) ?? "" : "")
        arrivalMilliseconds = isMessage ? inbox.arrivalTimes[record.position] ?? 0 : 0
    }
}

extension HistoryEvent {
    /// Nil for a kind that this program does not know.
    init?(_ record: MirroredRecord) {
        guard let kind = UInt8(exactly: record.kind).flatMap(HistoryEventKind.init(rawValue:)) else { return nil }
        self.init(
            position: record.position, kind: kind, key: record.key, value: record.value, failure: record.failure,
            attempt: record.attempt, epoch: record.epoch, index: record.index,
            timeMilliseconds: record.timeMilliseconds, fireAtMilliseconds: record.fireAtMilliseconds,
            isPending: record.isPending)
        begunCount = record.begunCount
        hasUsedUpAttempts = record.hasUsedUpAttempts
        isFinal = record.isFinal
        undoneKey = record.undoneKey
        call = record.call ?? CallMarks()
        begunMilliseconds = record.begunMilliseconds.first
    }
}

extension MirroredMessage {
    init(_ message: RunMessage) {
        self.init(
            name: message.name, value: message.value, isUpdate: message.kind == .update, updateID: message.updateID,
            arrival: Int64(message.arrival))
    }
}

extension RunMessage {
    init(_ message: MirroredMessage) {
        self.init(
            kind: message.isUpdate ? .update : .signal, name: message.name, value: message.value,
            updateID: message.updateID, arrival: Int(message.arrival))
    }
}

extension MirroredPause {
    init(_ pause: StepPause, at position: UInt32) {
        self.init(
            position: position, name: pause.name, attemptCount: pause.attemptCount, failure: pause.failure,
            deadlineMilliseconds: pause.deadlineMilliseconds, isRetried: pause.isRetried, errorType: pause.errorType)
    }
}

extension StepPause {
    init(_ pause: MirroredPause) {
        self.init(
            name: pause.name, attemptCount: pause.attemptCount, failure: pause.failure,
            deadlineMilliseconds: pause.deadlineMilliseconds, isRetried: pause.isRetried)
        errorType = pause.errorType
    }
}

extension MirroredStep {
    init(_ step: OpenStep, at position: UInt32) {
        self.init(
            position: position, name: step.name, call: step.call, index: step.index, announcement: step.announcement,
            attempt: step.attempt, slot: step.slot, failure: step.failure)
    }
}

extension OpenStep {
    init(_ step: MirroredStep) {
        self.init(name: step.name, call: step.call ?? CallMarks(), index: step.index)
        announcement = step.announcement
        attempt = step.attempt
        slot = step.slot
        failure = step.failure
    }
}

extension MirroredLimits {
    package init(_ limits: WorkflowLimits) {
        self.init(
            identifierByteCountMax: Int64(limits.identifierByteCountMax),
            payloadByteCountMax: Int64(limits.payloadByteCountMax),
            failureByteCountMax: Int64(limits.failureByteCountMax),
            checkpointCountPerRunMax: Int64(limits.checkpointCountPerRunMax),
            historyByteCountPerRunMax: Int64(limits.historyByteCountPerRunMax))
    }

    /// A worker's own limits, with those of its group.
    package func applied(to own: WorkflowLimits) -> WorkflowLimits {
        var limits = own
        limits.identifierByteCountMax = Int(max(0, identifierByteCountMax))
        limits.payloadByteCountMax = Int(max(0, payloadByteCountMax))
        limits.failureByteCountMax = Int(max(0, failureByteCountMax))
        limits.checkpointCountPerRunMax = Int(max(0, checkpointCountPerRunMax))
        limits.historyByteCountPerRunMax = Int(max(0, historyByteCountPerRunMax))
        return limits
    }
}
