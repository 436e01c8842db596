import RaftoralBase
import RaftoralClusterViews
import RaftoralMessages
import RaftoralRouter
import RaftoralStorage
import RaftoralTransport

/// Makes backups of a group's state, and hands them out piece by piece: one at a time.
///
/// A backup is an image of the state store. Confined to the loop.
final class BackupServer {
    typealias Completion<Response> = (Result<Response, GRPCStatus>) -> Void

    private struct Backup {
        var id: UInt64
        var file: FileServer
    }

    private let node: NodeContext
    private let stores: GroupStores
    private let group: LocalGroup
    private let membershipGroup: LocalGroup
    private let membership: MembershipMachine
    private let lastBackup: LastBackupFile
    private var isRecording = false
    private var current: Backup?
    private var isMaking = false
    private var cut: BackupCut?
    private var progress = ImageProgress()
    private var isClosed = false
    /// A backup reads every page, and may be the first to find damage.
    var onFailure: (StorageError) -> Void = { _ in }

    init(
        node: NodeContext, stores: GroupStores, group: LocalGroup, membershipGroup: LocalGroup,
        membership: MembershipMachine
    ) {
        self.node = node
        self.stores = stores
        self.group = group
        self.membershipGroup = membershipGroup
        self.membership = membership
        lastBackup = LastBackupFile(
            directory: stores.directory.path, clusterID: node.clusterID, disk: node.environment.disk)
        node.environment.work.perform { [lastBackup] in
            lastBackup.loadMilliseconds() ?? 0
        } completion: {
            node.history.backupMilliseconds = max(node.history.backupMilliseconds, $0)
        }
    }

    private var limits: NodeLimits { node.limits.node }

    func register(on router: Router) {
        router.serve { (call, request: BeginBackupRequest) in
            self.begin(request, isCancelled: { call.isCancelled }, completion: { call.complete($0) })
        }
        router.serve(plan)
        router.serve { (call, _: ReadMembershipRequest) in
            self.readMembership(call) { call.respond(ReadMembershipResponse(membership: $0)) }
        }
        router.serve { (call, _: GetBackupProgressRequest) in
            var made = self.isMaking ? self.progress : ImageProgress()
            if let file = self.current?.file, !file.isMeasured {
                made = ImageProgress(copiedByteCount: file.checkedByteCount, byteCount: file.byteCount)
            }
            call.respond(GetBackupProgressResponse(copiedByteCount: made.copiedByteCount, byteCount: made.byteCount))
        }
        router.serve { call, request in
            self.read(request, isCancelled: { call.isCancelled }, completion: { call.complete($0) })
        }
        router.serve { call, request in call.respond(self.end(request)) }
    }

    // MARK: - Making one

    /// - Parameter isCancelled: whether the caller has stopped waiting.
    func begin(
        _ request: BeginBackupRequest, isCancelled: @escaping () -> Bool,
        completion: @escaping Completion<BeginBackupResponse>
    ) {
        if let refusal = obstacle(to: request.groupID) { return completion(.failure(refusal)) }
        (isMaking, progress) = (true, ImageProgress())
        if request.cutMilliseconds != 0 {
            guard request.groupID != 0, group.membership.rules.hasGroups else {
                return refuse(
                    GRPCStatus(
                        .invalidArgument, "cut_milliseconds needs group_id, and a cluster whose upgrade is finished"),
                    completion)
            }
            let reached = BackupCut(of: group, at: request.cutMilliseconds, isCancelled: isCancelled)
            cut = reached
            return reached.reach { [weak self] failure in
                if let failure {
                    self?.refuse(failure, completion)
                } else {
                    self?.make(request, isCancelled, completion)
                }
            }
        }
        // The membership comes second, so that it has every node that has proposed anything in the backup.
        group.readBarrier { [self] result in
            if case .failure(let failure) = result { return refuse(failure.status, completion) }
            membershipGroup.readBarrier { [self] result in
                if case .failure(let failure) = result { return refuse(failure.status, completion) }
                if let refusal = lack(of: request.groupID) { return refuse(refusal, completion) }
                make(request, isCancelled, completion)
            }
        }
    }

    private func plan(_ call: any ServiceCall, _ request: PlanBackupRequest) {
        guard request.groupID != 0 else {
            return readMembership(call) { call.respond(PlanBackupResponse(membership: $0)) }
        }
        if let refusal = obstacle(to: request.groupID) { return call.fail(refusal) }
        group.readBarrier { [self] result in
            if case .failure(let failure) = result { return call.fail(failure) }
            readMembership(call) { [group] in
                call.respond(
                    PlanBackupResponse(
                        membership: $0, milliseconds: group.logMilliseconds, isLeader: group.isLeader))
            }
        }
    }

    private func readMembership(_ call: any ServiceCall, completion: @escaping ([UInt8]) -> Void) {
        membershipGroup.readBarrier { [membership] result in
            if case .failure(let failure) = result { return call.fail(failure) }
            completion(membership.state.encoded())
        }
    }

    private func obstacle(to wanted: GroupID) -> GRPCStatus? {
        if let refusal = lack(of: wanted) { return refusal }
        if current?.file.isOutdated == true { drop() }
        guard isMaking || current != nil else { return nil }
        return GRPCStatus(
            .resourceExhausted,
            "node \(node.id) has a backup for somebody else: try again in a minute, or ask another node")
    }

    /// A client that knows no groups must not take the backup of one for that of the cluster.
    /// - Parameter wanted: 0 for the whole cluster.
    private func lack(of wanted: GroupID) -> GRPCStatus? {
        if wanted != 0 {
            if wanted == group.id, group.servesOwnGroup { return nil }
            return GRPCStatus(.unavailable, "node \(node.id) does not serve group \(wanted): ask a node of that group")
        }
        if group.servesOwnGroup, membership.state.workflowGroups == [group.id],
            group.raft.machine.split.map({
                $0.phase != .committed || membership.state.record(of: $0.plan)?.phase == .removed
            }) ?? true
        {
            return nil
        }
        return GRPCStatus(
            .failedPrecondition,
            "node \(node.id) does not have all workflows of the cluster: use 'raftoral backup' of the node's release")
    }

    private func refuse(_ status: GRPCStatus, _ completion: Completion<BeginBackupResponse>) {
        cut.take()?.release()
        isMaking = false
        completion(.failure(status))
    }

    private func make(
        _ request: BeginBackupRequest, _ isCancelled: @escaping () -> Bool,
        _ completion: @escaping Completion<BeginBackupResponse>
    ) {
        guard !isClosed, !isCancelled() else {
            return refuse(GRPCStatus(code: .unavailable, message: "nobody waits for the backup any more"), completion)
        }
        let id = UInt64.random(in: 1...(.max >> 1), using: &node.random)
        let path = "\(stores.directory.backupPath)/\(id).sqlite"
        let info = BackupInfo(
            clusterID: node.clusterID, node: node.id, program: Version.text,
            createdMilliseconds: node.clock.wallMilliseconds, directory: membership.state.encoded())
        var (isPinned, refusal) = (false, GRPCStatus?.none)
        let image = ImageMaking(
            stores: stores, group: group.id, path: path, backup: info, acceptsHeadLast: request.acceptsHeadLast,
            isCancelled: isCancelled,
            progress: { [weak self] made in
                // A split may have taken namespaces away while the store was written.
                if !isPinned { refusal = self?.lack(of: request.groupID) }
                isPinned = true
                self?.cut?.release()
                self?.progress = made
            })
        image.start { [weak self] result in
            let reached = self?.cut.take()
            reached?.release()
            guard let self, !isClosed, !isCancelled() else {
                self?.isMaking = false
                try? result.get().file.remove()
                return completion(
                    .failure(GRPCStatus(code: .unavailable, message: "this node is shutting down: ask another one")))
            }
            isMaking = false
            switch result {
            case .failure(let error):
                completion(.failure(error.backupStatus))
                onFailure(error)
            case .success(let made):
                let file = made.file
                if let reached, reached.index != made.head.metadata.index { refusal = reached.missed }
                if let refusal {
                    file.remove()
                    return completion(.failure(refusal))
                }
                (file.pieceByteCountMax, file.bytesPerSecondMax) = (
                    limits.backupPieceByteCount, limits.backupBytesPerSecondMax
                )
                current = Backup(id: id, file: file)
                watch(id)
                completion(
                    .success(
                        BeginBackupResponse(
                            backupID: id, byteCount: file.byteCount, checksum: file.checksum,
                            appliedIndex: made.head.metadata.index, nodeID: node.id, sendsHeadLast: !file.isMeasured,
                            readCountMax: UInt32(clamping: limits.imageReaderCountMax))))
            }
        }
    }

    // MARK: - Handing it out

    func read(
        _ request: ReadBackupRequest, isCancelled: @escaping () -> Bool,
        completion: @escaping Completion<ReadBackupResponse>
    ) {
        guard let backup = current, backup.id == request.backupID else { return completion(.failure(unknown)) }
        guard backup.file.readerCount < limits.imageReaderCountMax else {
            return completion(
                .failure(
                    GRPCStatus(
                        code: .resourceExhausted,
                        message: "too many pieces of this backup are being read: request fewer at a time")
                ))
        }
        // The store may have been repaired since an earlier read found damage.
        let wasOutdated = backup.file.isOutdated
        backup.file.read(at: request.offset, isCancelled: isCancelled) { [weak self] result in
            switch result {
            case .success(let piece):
                let response = ReadBackupResponse(
                    data: piece.bytes, checksum: StateFiles.checksumOf(piece.bytes), head: piece.head,
                    totalChecksum: piece.totalChecksum)
                guard let self, piece.isLast else { return completion(.success(response)) }
                recordBackup { completion(.success(response)) }
            case .failure(.closed): completion(.failure(GRPCStatus(code: .notFound, message: "the backup is gone")))
            case .failure(let error):
                completion(.failure(error.backupStatus))
                if let self, !isClosed, !wasOutdated { onFailure(error) }
            }
        }
    }

    /// The last piece waits for the record, so a node that is killed right after a backup remembers it.
    private func recordBackup(completion: @escaping () -> Void) {
        let milliseconds = node.clock.wallMilliseconds
        node.history.backupMilliseconds = milliseconds
        guard !isRecording, !isClosed else { return completion() }
        isRecording = true
        node.environment.work.perform { [lastBackup] () -> StorageError? in
            do throws(StorageError) { try lastBackup.save(milliseconds: milliseconds) } catch { return error }
            return nil
        } completion: { [self] failure in
            isRecording = false
            if let failure { node.log(.warning, "cannot record the time of the backup", ["reason": "\(failure)"]) }
            completion()
        }
    }

    func end(_ request: EndBackupRequest) -> EndBackupResponse {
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
        _ = node.clock.schedule(after: max(end - idleTime, .milliseconds(1000))) { [weak self] in
            self?.watch(id)
        }
    }

    private func drop() {
        current?.file.remove()
        current = nil
    }

    func close() {
        isClosed = true
        cut.take()?.release()
        drop()
    }
}

extension StorageError {
    fileprivate var backupStatus: GRPCStatus {
        let code: GRPCCode = if case .noSpace = self { .resourceExhausted } else { .internalError }
        return GRPCStatus(code: code, message: "the backup cannot be written: \(self)")
    }
}
