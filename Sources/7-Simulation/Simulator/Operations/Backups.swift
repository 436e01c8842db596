import RaftoralBase
import RaftoralClusterClient
import RaftoralMessages
import RaftoralStorage

/// A backup that an operator has fetched.
struct Backup {
    let file: [UInt8]
    let state: ExpectedState

    var index: LogIndex { state.index }
}

/// Fetches backups with the calls of `raftoral backup`, under whatever load and faults there are.
final class Backups {
    static let rule = "a backup has everything that was acknowledged before it"

    private unowned let simulation: Simulation
    /// The one that the simulation restores at its end.
    private(set) var newest: Backup?
    private var fetchCount = 0

    private static let callTimeout = Nanoseconds.seconds(10)

    init(_ simulation: Simulation) { self.simulation = simulation }

    var isFetching: Bool { fetchCount > 0 }

    /// Does nothing while another backup is under way. A backup whose call fails is given up.
    func fetch(from member: SimulatedMember) {
        if !isFetching { fetch(from: member, cut: nil, didBegin: {}, completion: { [self] in newest = $0 }) }
    }

    /// - Parameter cut: the member's group, and the time of a backup of several groups.
    func fetch(
        from member: SimulatedMember, cut: (group: GroupID, milliseconds: Int64)?, didBegin: @escaping () -> Void,
        completion: @escaping (Backup) -> Void
    ) {
        guard member.state == .running, simulation.damage?.member !== member,
            simulation.diskCopy == nil
        else { return }
        fetchCount += 1
        let (checker, group) = (simulation.checker, cut?.group ?? .firstWorkflows)
        let (disk, acknowledged) = (member.disk.copy(), checker.entries(of: group).last?.index ?? 0)
        let request = BeginBackupRequest(
            acceptsHeadLast: acknowledged.rawValue % 2 == 0, groupID: cut?.group ?? 0,
            cutMilliseconds: cut?.milliseconds ?? 0)
        simulation.operators.connect(to: member.address) { [self] client in
            client.call(
                ClusterServicePath.beginBackup, request, BeginBackupResponse.self,
                timeout: Self.callTimeout
            ) { [self] result in
                guard let begun = try? result.get() else { return giveUp(client, "\(result)") }
                let index = begun.appliedIndex
                didBegin()
                if index < acknowledged, cut == nil {
                    checker.fail(Self.rule, "it ends at index \(index), and \(acknowledged) was applied")
                }
                read(begun, after: [], client) { [self] file, isIntact in
                    // A byte may have flipped in the file meanwhile. The command or the restore would then refuse it.
                    guard simulation.damage?.member !== member else { return }
                    guard isIntact else {
                        return checker.fail(Self.rule, "the file from \(member.host) has another checksum")
                    }
                    simulation.operators.log.record("has a backup of index \(index) from \(member.host)")
                    simulation.statistics.backups += 1
                    // A node that has just joined may have had no store to compare the backup with.
                    guard OfflineStore.exists(on: disk) else { return }
                    let state = ExpectedState(index: index, earlierDisk: disk, entries: checker.entries(of: group))
                    completion(Backup(file: file, state: state))
                }
            }
        }
    }

    private func read(
        _ backup: BeginBackupResponse, after earlier: [UInt8], _ client: NodeClient,
        completion: @escaping ([UInt8], _ isIntact: Bool) -> Void
    ) {
        let request = ReadBackupRequest(backupID: backup.backupID, offset: UInt64(earlier.count))
        client.call(ClusterServicePath.readBackup, request, ReadBackupResponse.self, timeout: Self.callTimeout) {
            [self] result in
            guard let piece = try? result.get() else { return giveUp(client, "\(result)") }
            let file = earlier + piece.data
            guard piece.data.isEmpty || !piece.head.isEmpty else {
                return read(backup, after: file, client, completion: completion)
            }
            fetchCount -= 1
            let checksum = backup.sendsHeadLast ? piece.totalChecksum : backup.checksum
            completion(
                piece.head + file.dropFirst(piece.head.count), StateFiles.checksumOf(file + piece.head) == checksum)
            client.call(
                ClusterServicePath.endBackup, EndBackupRequest(backupID: backup.backupID), EndBackupResponse.self,
                timeout: Self.callTimeout
            ) { _ in client.close() }
        }
    }

    private func giveUp(_ client: NodeClient, _ reason: String) {
        simulation.operators.log.record("gives up a backup: \(reason)")
        fetchCount -= 1
        client.close()
    }
}
