import RaftoralBase
import RaftoralRaft
import RaftoralSnapshots
import RaftoralStorage
import RaftoralMessages
import RaftoralTransport

/// What making a backup needs of a node.
package protocol BackupSource: ImageSource {
    /// Calls back once the node has applied everything that the group acknowledged before; with a status if it cannot.
    func catchUp(with group: GroupID, completion: @escaping (GRPCStatus?) -> Void)
    /// What a backup that is made now says about its origin.
    var backupInfo: BackupInfo { get }
    var functionReader: BackupFile.FunctionReader { get }
}

/// Makes backups of this node's workflows and variables, and hands them out piece by piece: one at a time.
///
/// A backup is an image of the state store. Confined to the loop.
package final class BackupServer {
    package typealias Completion<Response> = (Result<Response, GRPCStatus>) -> Void

    private struct Backup {
        var id: UInt64
        var file: FileServer
    }

    private unowned let node: any BackupSource
    private var current: Backup?
    private var isMaking = false
    private var isClosed = false

    package init(node: any BackupSource) { self.node = node }

    private var limits: NodeLimits { node.limits.node }

    // MARK: - Making one

    /// - Parameter isCancelled: whether the caller has stopped waiting.
    package func begin(isCancelled: @escaping () -> Bool, completion: @escaping Completion<BeginBackupResponse>) {
        guard !isMaking, current == nil else {
            return completion(
                .failure(
                    GRPCStatus(
                        code: .resourceExhausted,
                        message:
                            "node \(node.id) has a backup for somebody else: try again in a minute, or ask another node"
                    )))
        }
        isMaking = true
        // The membership after the workflows: it has every node that has proposed anything in the backup.
        node.catchUp(with: .firstWorkflows) { [weak self] failure in
            guard let self else { return }
            if let failure { return refuse(failure, completion) }
            node.catchUp(with: .membership) { [weak self] failure in
                guard let self else { return }
                if let failure { return refuse(failure, completion) }
                make(isCancelled, completion)
            }
        }
    }

    private func refuse(_ status: GRPCStatus, _ completion: Completion<BeginBackupResponse>) {
        isMaking = false
        completion(.failure(status))
    }

    private func make(_ isCancelled: @escaping () -> Bool, _ completion: @escaping Completion<BeginBackupResponse>) {
        guard !isClosed, !isCancelled() else {
            return refuse(GRPCStatus(code: .unavailable, message: "nobody waits for the backup any more"), completion)
        }
        let id = UInt64.random(in: 1...(.max >> 1), using: &node.random)
        let path = "\(node.dataDirectory.backupPath)/\(id).sqlite"
        let (info, functions) = (node.backupInfo, node.functionReader)
        node.makeImage(of: .firstWorkflows, at: path) { [disk = node.environment.disk] () throws(StorageError) in
            try BackupFile.make(of: path, info: info, disk: disk, functions: functions)
        } completion: { [weak self, environment = node.environment] result in
            guard let self, !isClosed, !isCancelled() else {
                self?.isMaking = false
                FileServer.remove(path, environment)
                return completion(
                    .failure(GRPCStatus(code: .unavailable, message: "this node is shutting down: ask another one")))
            }
            isMaking = false
            switch result {
            case .failure(let error): completion(.failure(error.backupStatus))
            case .success(let made):
                let file = FileServer(
                    path, byteCount: made.byteCount, checksum: made.checksum, environment: node.environment,
                    pieceByteCountMax: limits.backupPieceByteCount, bytesPerSecondMax: limits.backupBytesPerSecondMax)
                current = Backup(id: id, file: file)
                watch(id)
                completion(
                    .success(
                        BeginBackupResponse(
                            backupID: id, byteCount: made.byteCount, checksum: made.checksum,
                            appliedIndex: made.head.metadata.index, nodeID: node.id)))
            }
        }
    }

    // MARK: - Handing it out

    package func read(_ request: ReadBackupRequest, completion: @escaping Completion<ReadBackupResponse>) {
        guard let backup = current, backup.id == request.backupID else { return completion(.failure(unknown)) }
        guard backup.file.readerCount == 0 else {
            return completion(
                .failure(
                    GRPCStatus(code: .resourceExhausted, message: "a piece of this backup is being read: one at a time")
                ))
        }
        backup.file.read(at: request.offset) { result in
            switch result {
            case .success(let piece)?:
                completion(.success(ReadBackupResponse(data: piece, checksum: StateFiles.checksumOf(piece))))
            case .failure(let error)?: completion(.failure(error.backupStatus))
            case nil: completion(.failure(GRPCStatus(code: .notFound, message: "the backup is gone")))
            }
        }
    }

    package func end(_ request: EndBackupRequest) -> EndBackupResponse {
        // Asked again because the answer was lost: it is gone.
        if current?.id == request.backupID { drop() }
        return EndBackupResponse()
    }

    private var unknown: GRPCStatus {
        GRPCStatus(
            code: .notFound,
            message: "node \(node.id) does not have this backup: it goes after "
                + "\(limits.backupIdleMilliseconds / 1000) s without a reader, and with the process. Begin a new one")
    }

    /// Whoever asked for it may never come back.
    private func watch(_ id: UInt64) {
        guard let backup = current, backup.id == id else { return }
        let idleTime = backup.file.idleTime
        let end = Nanoseconds.milliseconds(limits.backupIdleMilliseconds)
        guard idleTime < end else { return drop() }
        _ = node.environment.clock.schedule(after: max(end - idleTime, .milliseconds(1000))) { [weak self] in
            self?.watch(id)
        }
    }

    private func drop() {
        current?.file.remove()
        current = nil
    }

    package func close() {
        isClosed = true
        drop()
    }
}

extension StorageError {
    fileprivate var backupStatus: GRPCStatus {
        let code: GRPCCode = if case .noSpace = self { .resourceExhausted } else { .internalError }
        return GRPCStatus(code: code, message: "the backup cannot be written: \(self)")
    }
}
