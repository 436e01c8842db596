import RaftoralBase
import RaftoralCluster
import RaftoralMessages
import RaftoralStorage

/// The locked data directory of a standby. It is never one that has begun as a node's. All calls block.
final class StandbyDirectory {
    let data: DataDirectory
    private(set) var record: StandbyRecord
    private let file: StandbyFile

    init(
        _ path: String, address: HostPort, clusterID: String?, group: GroupID?, disk: any Disk,
        _ random: inout SeededRandom
    )
        throws(StandbyError)
    {
        do { data = try DataDirectory.openForStandby(path, disk: disk) } catch { throw .refused("\(error)") }
        file = StandbyFile(directory: path, disk: disk)
        let token = "\(StandbyRecord.tokenPrefix)\(String(random.next(), radix: 36))\(String(random.next(), radix: 36))"
        record = StandbyRecord(token: token, address: address.description)
        do { try claim(for: clusterID, group, disk) } catch {
            data.close()
            throw error
        }
    }

    private func claim(for clusterID: String?, _ group: GroupID?, _ disk: any Disk) throws(StandbyError) {
        let found = try StandbyRecord.load(from: file)
        let isPromoted = data.identity != nil && found?.seal != nil
        // A standby has no log. One without an identity is that of a node which has lost this file.
        guard isPromoted || data.identity == nil && (try? disk.list(data.logPath))?.first == nil else {
            throw .refused(
                "\(data.path) has the data of a node, which a standby never replaces. Give a new --data-dir, or "
                    + "start the node with 'raftoral serve'")
        }
        var next = found ?? record
        if let clusterID, !isPromoted, !next.clusterID.isEmpty, next.clusterID != clusterID {
            throw .refused(
                "\(data.path) follows cluster \(next.clusterID), not \(clusterID). Give a new --data-dir for another cluster"
            )
        }
        if let group, !isPromoted, next.group != group {
            guard (try? disk.list(data.statePath))?.first == nil else {
                throw .refused(
                    "\(data.path) follows group \(next.group), not \(group). Give a new --data-dir for another group"
                )
            }
            next.group = group
        }
        if next.seal == nil { next.address = record.address }
        record = next
        do { if next != found { try save(next) } } catch { throw .refused("\(error)") }
    }

    /// Leaves the directory to a node. Precondition: the standby has not followed any cluster.
    func release() throws(ArchiveError) {
        do throws(DiskError) { try file.disk.remove(file.path) } catch { throw ArchiveError(error) }
    }

    func save(_ next: StandbyRecord) throws(ArchiveError) {
        var writer = ByteWriter()
        next.write(to: &writer)
        do { try file.save(writer.bytes) } catch { throw .storage(error) }
        record = next
    }

    /// Makes the directory that of the node which the recorded seal names. Returns nil if no seal is recorded.
    func convert(_ machines: StateMachines, _ environment: Environment, _ limits: Limits) throws(ArchiveError)
        -> NodeIdentity?
    {
        if let identity = data.identity { return identity }
        guard !record.isPromised, let seal = record.seal, let member = record.member(of: seal.members) else {
            return nil
        }
        do {
            return try Succession.convert(
                data, at: seal.last, into: member, of: seal.members, machines: machines, environment: environment,
                limits: limits)
        } catch {
            if case .storage(let cause) = error { throw .storage(cause) }
            throw .refused("\(error)")
        }
    }

    func lackOfSpace(_ limits: Limits) -> String? {
        let stored =
            (try? StateFiles.byteCount(of: StateStore.path(of: record.group, in: data.statePath), file.disk)) ?? 0
        let needed =
            SpaceReserve.byteCount(forStoreOf: stored, limits.log) + limits.log.reserveByteCount
            + limits.log.segmentByteCount
        guard let free = try? file.disk.availableByteCount(data.path), free < needed else { return nil }
        return "the disk of \(data.path) has \(free) free bytes, and a node needs \(needed): free some space"
    }
}
