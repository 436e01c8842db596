import RaftoralBase
import RaftoralEngineMessages

// The home of a spread namespace decides its settings, and the other shards copy them.
extension ExecutionMachine {
    /// The revision follows the time, so a home that a recovery has set back gives none twice.
    func didChangeSettings(of namespace: Namespace, _ change: borrowing Change) {
        guard namespace.isSpread, namespace.isHome, !namespace.awaitsSettings else { return }
        namespace.record.settingsRevision = max(namespace.record.settingsRevision &+ 1, change.now)
        namespaces.changed.insert(namespace.number)
        namespaces.settingsChangeCount += 1
    }

    /// A recovery may have lost settings that other shards have. A home keeps the complement of its revision, to compare it with theirs.
    func doubtSettings(of namespace: Namespace) {
        let revision = namespace.record.settingsRevision
        namespace.record.settingsRevision = namespace.isHome ? min(revision, ~revision) : Namespace.unknownRevision
        namespaces.changed.insert(namespace.number)
    }

    /// The entries that a recovery has lost may have given up ceilings, or added limits.
    func doubtLimits(of namespace: Namespace) {
        namespace.record.allotment?.ceilings = []
        namespace.record.mayLackLimits = true
        namespaces.changed.insert(namespace.number)
    }
}

extension Namespace {
    /// Nobody copies settings with a negative revision.
    fileprivate static let unknownRevision: Int64 = -1
    /// The settings that one log entry copies to a shard, unless a single worker deployment or the rest of them is larger.
    static let copiedByteCountMax = 512 << 10

    /// This home was recovered, and has yet to take the newest settings that a shard has.
    package var awaitsSettings: Bool { isSpread && isHome && record.settingsRevision < 0 }

    /// This shard was recovered, and begins no workflow and no activity until it has compared its settings.
    package var awaitsLimits: Bool { record.mayLackLimits && isSpread }

    /// The record without what each shard has for itself.
    private var sharedRecord: NamespaceRecord {
        var shared = NamespaceRecord(
            isDeprecated: record.isDeprecated, description: record.description, ownerEmail: record.ownerEmail,
            data: record.data, retentionMilliseconds: record.retentionMilliseconds)
        (shared.searchAttributes, shared.limits) = (record.searchAttributes, record.limits)
        shared.quotaEdition = record.quotaEdition
        shared.objectSupport = record.objectSupport
        shared.coldBox = record.coldStorage.map {
            .coldStorage(.init(isOn: $0.isOn, location: $0.location, folder: $0.folder, marker: $0.marker))
        }
        shared.queues = record.queues
        for place in shared.queues.indices { shared.queues[place].countingIndex = 0 }
        return shared
    }

    /// Of the shared record and of each worker deployment.
    package var settingsDigests: [UInt64] {
        var records = [sharedRecord]
        // No copy undoes a deprecation, so a record that only lacks it would be sent again and again.
        if record.isDeprecated {
            records.append(records[0])
            records[1].isDeprecated = false
        }
        return records.map { Self.digest(of: $0.encoded()) }
            + (deployments?.all ?? []).map { Self.digest(of: $0.shared.encoded()) }
    }

    private static func digest(of bytes: [UInt8]) -> UInt64 {
        var hash = StableHash()
        for byte in bytes { hash.add(UInt64(byte)) }
        return hash.value
    }

    /// What a shard with these digests and these worker deployments lacks.
    package func settings(missingFrom digests: Set<UInt64>, deployments names: [String])
        -> ExecutionCommand.CopySettings
    {
        var copy = ExecutionCommand.CopySettings(id: record.id, revision: record.settingsRevision)
        copy.deletedDeployments = names.filter { deployments?[$0] == nil }
        var byteCount = 0
        func takes(_ bytes: [UInt8]) -> Bool {
            guard !digests.contains(Self.digest(of: bytes)) else { return false }
            if byteCount > 0, byteCount + bytes.count > Self.copiedByteCountMax { copy.isPartial = true }
            byteCount += bytes.count
            return !copy.isPartial
        }
        if takes(sharedRecord.encoded()) { copy.record = sharedRecord }
        for deployment in (deployments?.all ?? []).lazy.map(\.shared)
        where !copy.isPartial && takes(deployment.encoded()) {
            copy.deployments.append(deployment)
        }
        return copy
    }

    /// The time of a change of the version's drainage. The home tells by it that a count was 0 throughout, so it must differ each time.
    func drainageTime(of version: VersionRecord, _ change: borrowing Change) -> Int64 {
        max(change.now, isSpread ? version.drainageMilliseconds &+ 1 : 0)
    }
}

extension NamespaceRecord {
    /// What a recovered home takes of the answers of its shards. It keeps its own settings if these are newer.
    package func newestSettings(among copies: [ExecutionCommand.CopySettings]) -> ExecutionCommand.CopySettings {
        var newest = ExecutionCommand.CopySettings(id: id, revision: ~settingsRevision)
        for copy in copies where copy.revision >= newest.revision && (number == 0 || copy.id == id) { newest = copy }
        newest.copyCount = copyCount
        return newest
    }
}

extension DeploymentRecord {
    /// Each shard has the drainage of its own runs.
    fileprivate var shared: DeploymentRecord {
        var shared = self
        for place in versions.indices { shared.versions[place].drainageMilliseconds = 0 }
        return shared
    }
}

extension ExecutionCommand.CopySettings: RunlessCommand {
    static var requiredLevel: UInt32 { Version.correctionsLevel }
    /// It may bring a shorter retention.
    var traits: CommandTraits { .freesSpace }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        let shard = engine.scope
        // The home was asked after the shard had this count. So a late entry cannot bring older settings back.
        guard !shard.isHome || shard.awaitsSettings, shard.number == 0 || id == shard.record.id,
            copyCount == shard.record.copyCount
        else {
            throw .outdated
        }
        if let record {
            copy(queues: record.queues, in: engine, &change)
            copy(record, in: engine, at: change.now)
        }
        for name in deletedDeployments { engine.keep(nil, as: name, in: shard, &change) }
        for deployment in deployments { copy(deployment, in: engine, &change) }
        shard.record.copyCount &+= 1
        // Even a partial copy has the limits.
        shard.record.mayLackLimits = false
        if isPartial {
            engine.doubtSettings(of: shard)
        } else {
            shard.record.settingsRevision = revision
            engine.didChangeSettings(of: shard, change)
        }
        engine.namespaces.changed.insert(shard.number)
        return .done
    }

    private func copy(_ home: NamespaceRecord, in engine: ExecutionMachine, at milliseconds: Int64) {
        let shard = engine.scope
        if shard.record.limits != home.limits { shard.forgetReachedLimits() }
        var own = shard.record
        (own.description, own.ownerEmail, own.data) = (home.description, home.ownerEmail, home.data)
        (own.searchAttributes, own.limits) = (home.searchAttributes, home.limits)
        own.quotaEdition = home.quotaEdition
        if home.isDeprecated { own.isDeprecated = true }
        // A lost group that begins anew has the first state of a new cluster.
        if home.objectSupport == .disabled { own.objectSupport = .disabled }
        var cold = home.coldStorage
        cold?.generation = own.coldStorage?.generation ?? 0
        cold?.lastRun = own.coldStorage?.lastRun ?? 0
        if own.retentionMilliseconds != home.retentionMilliseconds || cold != own.coldStorage {
            // Neither a longer retention nor cold storage brings anything back.
            own.expiredMilliseconds = shard.expiry(at: milliseconds)
            cold?.generation &+= 1
            cold?.lastRun = 0
            (own.retentionMilliseconds, own.coldBox) = (home.retentionMilliseconds, cold.map { .coldStorage($0) })
        }
        engine.namespaces.replaceRecord(of: shard, by: own)
        engine.namespaces.didSetLimits(of: shard)
        engine.namespaces.decide(home.objectSupport, for: shard)
    }

    private func copy(queues: [QueueSettings], in engine: ExecutionMachine, _ change: inout Change) {
        let (shard, former) = (engine.scope, engine.scope.record.queues)
        var (queues, changed) = (queues, [QueueSettings]())
        for place in queues.indices {
            let old = shard.settings(queues[place].kind, queues[place].name)
            queues[place].follow(old, in: engine, change)
            if queues[place] != old { changed.append(queues[place]) }
        }
        shard.record.queues = queues
        shard.settingsByteCount = queues.reduce(0) { $0 + $1.encoded().count }
        changed += former.filter { shard.settings($0.kind, $0.name) == nil }
        change.effects += changed.map { .queueChanged(shard.number, $0.kind, $0.name) }
    }

    private func copy(_ home: DeploymentRecord, in engine: ExecutionMachine, _ change: inout Change) {
        let (shard, old) = (engine.scope, engine.scope.deployments?[home.name])
        var (new, hasLostQueues) = (home, false)
        new.namespace = shard.number
        for (place, version) in home.versions.enumerated() {
            let former = old?.versions.first { $0.buildID.isExactly(version.buildID) }
            if !version.queues.starts(with: former?.queues ?? []) { hasLostQueues = true }
            guard !home.isActive(version.buildID), let former, former.createdMilliseconds == version.createdMilliseconds
            else { continue }
            new.versions[place].drainageMilliseconds = former.drainageMilliseconds
        }
        // The home has deleted a version and created it again. `keep` relies on versions that only gain queues.
        if hasLostQueues { engine.keep(nil, as: home.name, in: shard, &change) }
        engine.keep(new, as: home.name, in: shard, &change)
    }
}
