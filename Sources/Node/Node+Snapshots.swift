import RaftoralBackup
import RaftoralBase
import RaftoralMessages
import RaftoralRaft
import RaftoralSnapshots
import RaftoralStorage
import RaftoralTransport

// What the modules Snapshots and Backup get from a node.
extension Node: SnapshotHost {
    package var imageCounts: ImageCounts { metrics.images }
    package var isStopped: Bool { phase == .stopped }

    package func updateStore(of id: GroupID, completion: @escaping (Result<GroupStore, StorageError>) -> Void) {
        guard let store = stores[id], let group = groups[id], !isStopped else { return completion(.failure(.closed)) }
        store.whenWritten(upTo: group.appliedIndex) { completion($0.map { store }) }
        requestTurn()
    }

    package func hasLog(of group: GroupID, after index: LogIndex) -> Bool {
        groups[group].map { catchUps.canServe($0, after: index) } ?? false
    }

    package func readImage(
        _ request: ReadImageRequest, from peer: NodeID, completion: @escaping (Result<[UInt8], GRPCStatus>) -> Void
    ) {
        guard let address = address(of: peer) else {
            return completion(.failure(GRPCStatus(.unavailable, "the address of node \(peer) is not known yet")))
        }
        links.call(
            RaftServicePath.readImage, request.encoded(), to: peer, at: address,
            timeout: .milliseconds(limits.node.imagePieceTimeoutMilliseconds), completion: completion)
    }

    package func stop(becauseOfStorage error: StorageError) { stop(because: .storage(error)) }
}

extension Node: BackupSource {
    package func catchUp(with group: GroupID, completion: @escaping (GRPCStatus?) -> Void) {
        guard let found = groups[group] else {
            return completion(GRPCStatus(.failedPrecondition, "node \(id) has no group \(group): ask another node"))
        }
        readBarrier(found) { result in
            if case .failure(let failure) = result { completion(failure.status) } else { completion(nil) }
        }
    }

    package var backupInfo: BackupInfo {
        BackupInfo(
            clusterID: clusterID, node: id, program: Version.text,
            createdMilliseconds: environment.clock.wallMilliseconds, directory: membership.state.encoded())
    }

    package var functionReader: BackupFile.FunctionReader { StoredRun.ofFunction }
}

extension RaftGroup: SnapshotGroup {
    var preparation: @Sendable (StoredState) throws -> PreparedState { machine.preparation }
}
