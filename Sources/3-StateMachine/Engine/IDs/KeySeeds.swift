import RaftoralBase
import RaftoralEngineMessages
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
        let isPlain =
            last == nil && start.parent == nil && start.signal == nil && start.update == nil && start.function == nil
            && [.unspecified, .rejectDuplicate].contains(request.workflowIDReusePolicy) && !request.terminatesExisting
            && !engine.objects.isCall(request)
        return request.header.setting(header: SDKName.seedHeader, to: isPlain ? engine.scope.record.keySeed : nil)
    }
}

extension NamespaceRecord {
    /// A UUID. Nil in the first moments of a cluster, while `default` has no id.
    fileprivate var keySeed: String? {
        let origin = firstID.isEmpty ? id : firstID
        guard !origin.isEmpty else { return nil }
        let bits = Fingerprint(origin, key: SipKey(low: 0, high: 0))
        var random = SeededRandom(seed: bits.low)
        return UUIDText.make(milliseconds: Int64(bits.high >> 16), &random)
    }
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

extension Execution {
    /// The first format whose keys derive from the seed.
    private static let seededFormat: UInt32 = 3

    /// Blanks the seed in the history of a reset, if a worker of an older format has ignored it. The reset may drop the event that
    /// records that format, and the next worker would give the steps other keys.
    func withoutIgnoredSeed(_ kept: EventLog, _ rules: Rules) -> EventLog {
        guard rules.seedsKeys, sdk.format < Self.seededFormat, workflowTask.previousStartedEventID > 0,
            var event = kept.event(1), case .workflowExecutionStartedEventAttributes(var start)? = event.attributes,
            HeaderFields(start.header)[SDKName.seedHeader]?.isEmpty == false
        else { return kept }
        start.header = start.header.setting(header: SDKName.seedHeader, to: nil)
        event.attributes = .workflowExecutionStartedEventAttributes(start)
        var bytes: [UInt8] = []
        EventLog.append(event, to: &bytes)
        return EventLog(bytes + kept.slice(from: 2, through: kept.count)) ?? kept
    }
}
