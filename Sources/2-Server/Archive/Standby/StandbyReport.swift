import RaftoralBase
import RaftoralMessages

/// What a standby tells `raftoral standby promote` about itself.
package struct StandbyReport: Equatable, Sendable {
    package var record: StandbyRecord
    package var phase = StandbyPhase.catchingUp
    /// The newest applied entry.
    package var index: LogIndex = 0
    /// How much of the image that it loads has arrived.
    package var imageByteCount: UInt64 = 0
    /// Why the last attempt to continue has failed.
    package var problem: String?
    /// False if the process ends after the promotion.
    package var willServe = true
    /// As in `DescribeStandbyResponse`.
    package var provenID: UInt64 = 0
    package var provenByteCount: UInt64 = 0
    package var nodeProblem: String?
    package var lacksArchive = false
    /// The standby has all entries up to this time.
    package var milliseconds: Int64 = 0
    /// The state may remember proposals of a node that the membership in the archive does not show yet.
    var highestProposer = NodeID.none
    /// The keys that the standby can read a seal with. An empty id stands for no encryption.
    var keyIDs: [[UInt8]] = []
    var holdsRestoredWork = true

    package init(_ record: StandbyRecord, keys: ArchiveKeys) {
        self.record = record
        keyIDs = keys.ids
    }

    package var message: DescribeStandbyResponse {
        var (seal, link) = (ByteWriter(), ByteWriter())
        record.lastLink?.write(to: &link)
        record.seal?.write(to: &seal)
        return DescribeStandbyResponse(
            token: record.token, address: record.address, clusterID: record.clusterID, seal: seal.bytes, phase: phase,
            appliedIndex: index, imageByteCount: imageByteCount, problem: problem ?? "", willServe: willServe,
            highestProposerNodeID: highestProposer, keyIDs: keyIDs, groupID: record.group,
            provenID: provenID, provenByteCount: provenByteCount, nodeProblem: nodeProblem ?? "",
            lacksArchive: lacksArchive, lastLink: link.bytes, isPromised: record.isPromised,
            appliedMilliseconds: milliseconds, holdsRestoredWork: holdsRestoredWork)
    }

    /// The result is nil for a message that no standby of this release sends.
    package init?(_ message: DescribeStandbyResponse) {
        record = StandbyRecord(
            token: message.token, address: message.address, clusterID: message.clusterID, group: message.groupID)
        (phase, index, imageByteCount) = (message.phase, message.appliedIndex, message.imageByteCount)
        (willServe, highestProposer, keyIDs) = (message.willServe, message.highestProposerNodeID, message.keyIDs)
        problem = message.problem.isEmpty ? nil : message.problem
        holdsRestoredWork = message.holdsRestoredWork
        (provenID, provenByteCount) = (message.provenID, message.provenByteCount)
        nodeProblem = message.nodeProblem.isEmpty ? nil : message.nodeProblem
        (lacksArchive, record.isPromised, milliseconds) = (
            message.lacksArchive, message.isPromised, message.appliedMilliseconds
        )
        var (seal, link) = (ByteReader(message.seal), ByteReader(message.lastLink))
        record.lastLink = try? ObjectHeader(from: &link)
        record.seal = try? ObjectHeader(from: &seal)
        if case .unrecognized = phase { return nil }
        guard record.isWellFormed, record.seal != nil || message.seal.isEmpty,
            max(index.rawValue, highestProposer.rawValue) < ObjectHeader.numberEnd
        else { return nil }
    }
}
