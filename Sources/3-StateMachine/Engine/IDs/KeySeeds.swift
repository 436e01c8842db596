import RaftoralBase
import RaftoralEngineMessages
import RaftoralModel
import RaftoralProtobuf
import RaftoralTemporalMessages

// A restore may lose a start whose steps have acted. If their idempotency keys derive from the request and from a seed that the
// restore keeps, the repeated start gets the same keys. A start asks for that seed by a blank header.
extension RunStarts {
    /// Returns the header with the seed of the namespace, or with a blank where the same request may begin a second run on purpose.
    /// Nil: the start does not ask for the seed. No value of the caller stays, so a copy of a start inherits none.
    func seededHeader(of start: ExecutionCommand.Start, after last: Execution?) -> [UInt8]? {
        let request = start.request
        guard engine.rules.seedsKeys, !request.header.isEmpty, HeaderFields(request.header)[SDKName.seedHeader] != nil
        else { return nil }
        return request.header.setting(header: SDKName.seedHeader, to: seed(of: start, after: last))
    }

    /// The origin of all keys of a new Swift run, which gets the seed without asking. Nil: they follow from the run's UUID.
    func seededOrigin(of start: ExecutionCommand.Start, after last: Execution?) -> Origin? {
        guard engine.rules.seedsKeys, start.function != nil else { return nil }
        let request = start.request
        // A restore may lose a run's call, and the run then makes it again.
        if engine.objects.isCall(request), let keys = HeaderFields(request.header)[HeaderFields.keysName] {
            return Origin(runID: uuid(from: keys), end: StepKeys.Origin.lastEnd, keepsListed: true)
        }
        guard let seed = seed(of: start, after: last) else { return nil }
        let digest = RequestDigest(names: [request.workflowType.name], payloads: request.input[...])
        let name = uuid(from: "\(seed) \(digest.name) \(digest.input) \(request.workflowID)")
        return Origin(runID: name, end: StepKeys.Origin.lastEnd, keepsListed: true)
    }

    private func seed(of start: ExecutionCommand.Start, after last: Execution?) -> String? {
        let request = start.request
        // A schedule asks by an empty text, and never for a trigger or a backfill. Its times may all have one workflow id.
        if HeaderFields(request.header)[SDKName.seedHeader] == "\"\"", let schedule = request.scheduleID,
            let time = request.searchAttributes?.indexedFields[SDKName.scheduledTimeAttribute]?.data
        {
            return engine.scope.record.keySeed.map {
                uuid(from: "\($0) \(String(decoding: time, as: UTF8.self)) \(schedule)")
            }
        }
        let isPlain =
            last == nil && start.parent == nil && start.signal == nil && start.update == nil
            && [.unspecified, .rejectDuplicate].contains(request.workflowIDReusePolicy) && !request.terminatesExisting
            && !engine.objects.isCall(request)
        return isPlain ? engine.scope.record.keySeed : nil
    }
}

extension NamespaceRecord {
    /// A UUID. Nil in the first moments of a cluster, while `default` has no id.
    fileprivate var keySeed: String? {
        let origin = firstID.isEmpty ? id : firstID
        return origin.isEmpty ? nil : uuid(from: origin)
    }
}

private func uuid(from text: String) -> String {
    let bits = Fingerprint(text, key: SipKey(low: 0, high: 0))
    var random = SeededRandom(seed: bits.low)
    return UUIDText.make(milliseconds: Int64(bits.high >> 16), &random)
}

extension ExecutionMachine {
    /// A restore gives `default` the id of the new cluster. Its seed has to stay.
    func keepSeedOfDefault(beforeID id: String) {
        let record = namespaces.standard.record
        guard rules.seedsKeys, namespaces.standard.isOwned, record.firstID.isEmpty, record.id != id,
            !injectedBugs.contains(.changesSeeds)
        else { return }
        namespaces.standard.record.firstID = record.id
    }
}

// Before format 3, all steps have keys by position. A reset to the first task drops the event that records the format, and the next
// worker would derive other keys from the seed and from the ids of steps. So such a reset marks the start.
extension EventLog {
    /// Stands in the place of the seed. The SDKs know this word.
    private static let positionalMark = "positional"
    /// The first format whose keys derive from seeds and ids.
    private static let seededFormat: UInt32 = 3

    private var firstCompletedTask: Temporal.WorkflowTaskCompletedEventAttributes? {
        for id in 1..<nextEventID {
            if case .workflowTaskCompletedEventAttributes(let task)? = self[id] { return task }
        }
        return nil
    }

    private var recordsPositionalKeys: Bool {
        firstCompletedTask.flatMap { SDKPart.format(recordedIn: $0.sdkMetadata) }.map { $0 < Self.seededFormat }
            ?? false
    }

    /// Whether this child or next run has keys by position, which a new start under the same `raftoral-keys` may not get.
    package var inheritsPositionalKeys: Bool {
        guard case .workflowExecutionStartedEventAttributes(let start)? = self[1] else { return false }
        let header = HeaderFields(start.header)
        return header[HeaderFields.keysName] != nil && (Self.isMarked(header) || recordsPositionalKeys)
    }

    private static func isMarked(_ header: HeaderFields) -> Bool {
        header[SDKName.seedHeader] == "\"\(positionalMark)\""
    }

    /// The header for a retry or the next run of a cron schedule. These have new keys, so they need no mark.
    static func withoutMark(_ header: [UInt8]) -> [UInt8] {
        isMarked(HeaderFields(header)) ? header.setting(header: SDKName.seedHeader) : header
    }

    /// Returns these events, which a reset keeps of `whole`, with the mark if they need it.
    func keepingKeys(of whole: EventLog, _ rules: Rules) -> EventLog {
        guard rules.seedsKeys, whole.recordsPositionalKeys, firstCompletedTask == nil, var event = event(1),
            case .workflowExecutionStartedEventAttributes(var start)? = event.attributes
        else { return self }
        start.header = start.header.setting(header: SDKName.seedHeader, to: Self.positionalMark)
        event.attributes = .workflowExecutionStartedEventAttributes(start)
        var bytes: [UInt8] = []
        EventLog.append(event, to: &bytes)
        return EventLog(bytes + slice(from: 2, through: count)) ?? self
    }
}
