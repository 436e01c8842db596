import RaftoralBase
import RaftoralRaft
import RaftoralStorage
import RaftoralTelemetry
import RaftoralMessages
import RaftoralTransport

/// Has images of the state stores made for followers that are too far behind for the log, and hands them out piece by
/// piece. One at a time is made for each group, shared by all who need one. Confined to the loop.
///
/// Raft refuses a snapshot whose configuration lacks the receiver. So an image goes to further followers only if it
/// contains all members, and the log still has the entries after it.
final class SnapshotSender {
    private struct Image {
        var id: UInt64
        var metadata: SnapshotMetadata
        var file: FileServer
        var madeAt: Nanoseconds

        var snapshot: Snapshot {
            let reference = ImageReference(imageID: id, byteCount: file.byteCount, checksum: file.checksum)
            return Snapshot(metadata: metadata, data: reference.encoded())
        }
    }

    /// A follower of a group that was offered an image.
    private struct Receiver: Hashable {
        var node: NodeID
        var group: GroupID
    }

    private let node: NodeContext
    private let groups: [RaftGroup]
    private let stores: GroupStores
    private let catchUps: CatchUpSender
    /// Oldest first.
    private var images = FlatMap<GroupID, [Image]>()
    private var making: [GroupID: ImageProgress] = [:]
    private var retryAt: [GroupID: Nanoseconds] = [:]
    private var failedGroups: Set<GroupID> = []
    /// When each got an offer, or fetched something, for the last time.
    private var receivers: [Receiver: Nanoseconds] = [:]
    private var offsets: [Receiver: UInt64] = [:]
    private var isClosed = false

    init(node: NodeContext, groups: [RaftGroup], stores: GroupStores, catchUps: CatchUpSender) {
        self.node = node
        self.groups = groups
        self.stores = stores
        self.catchUps = catchUps
    }

    private var limits: NodeLimits { node.limits.node }
    private var now: Nanoseconds { node.clock.now }
    private var idleTimeMax: Nanoseconds { .milliseconds(limits.imageIdleMilliseconds) }

    // MARK: - Making them

    /// The newest image, if the log continues after it and every member is in its configuration. Otherwise nil, and one is
    /// made.
    func snapshot(of group: RaftGroup) -> Snapshot? {
        if let newest = images[group.id]?.last, isUsable(newest, for: group) { return newest.snapshot }
        make(of: group)
        return nil
    }

    /// For a member whose store is damaged. It has its log, so this node need not lead.
    func offer(_ request: OfferImageRequest) -> Result<OfferImageResponse, GRPCStatus> {
        guard request.clusterID == node.clusterID, let group = groups[request.groupID],
            group.members.contains(request.fromNodeID)
        else {
            let text = "node \(node.id) does not know node \(request.fromNodeID) as a member of this cluster and group"
            return .failure(GRPCStatus(.failedPrecondition, text))
        }
        if let image = images[group.id]?.last, image.metadata.index >= request.lowestIndex,
            image.metadata.confState.contains(request.fromNodeID)
        {
            var message = Message(kind: .snapshot, to: request.fromNodeID, from: node.id, term: group.core.term)
            message.snapshot = image.snapshot
            return .success(OfferImageResponse(raftMessage: PeerMessage(group: group.id, message: message).encoded()))
        }
        // The caller hears of each failure, so that it asks another member.
        if failedGroups.remove(group.id) == nil, group.appliedIndex >= request.lowestIndex { make(of: group) }
        guard making[group.id] == nil else { return .success(OfferImageResponse()) }
        let text = "node \(node.id) cannot make an image with entry \(request.lowestIndex) now: ask another node"
        return .failure(GRPCStatus(.unavailable, text))
    }

    private func isUsable(_ image: Image, for group: RaftGroup) -> Bool {
        catchUps.canServe(group, after: image.metadata.index)
            && group.members.allSatisfy(image.metadata.confState.contains)
    }

    private func make(of group: RaftGroup) {
        guard !isClosed, group.damage == nil, making[group.id] == nil, now >= retryAt[group.id] ?? 0 else { return }
        making[group.id] = ImageProgress()
        let id = UInt64.random(in: 1...(.max >> 1), using: &node.random)
        let path = "\(stores.directory.backupPath)/\(group.id)-\(id).image"
        let image = ImageMaking(
            stores: stores, group: group.id, path: path, progress: { [weak self] in self?.making[group.id] = $0 })
        image.start { [weak self] result in
            guard let self, !isClosed else {
                try? result.get().file.remove()
                return
            }
            making[group.id] = nil
            node.log.attempted(result, "cannot make an image of the state", of: group.id)
            switch result {
            case .success(let made): take(made, id, of: group)
            case .failure(let error): recordFailure(error, of: group)
            }
        }
    }

    private func take(_ made: MadeImage, _ id: UInt64, of group: RaftGroup) {
        images[group.id, default: []].append(Image(id: id, metadata: made.head.metadata, file: made.file, madeAt: now))
        node.metrics.images.made += 1
        node.log(
            .debug, "made an image of the state",
            ["group": "\(group.id)", "index": "\(made.head.metadata.index)", "bytes": "\(made.file.byteCount)"])
        group.core.snapshotBecameAvailable()
        node.requestTurn()
    }

    private func recordFailure(_ error: StorageError, of group: RaftGroup) {
        if case .damaged = error { return node.stop(because: .storage(error)) }
        node.metrics.images.failed += 1
        failedGroups.insert(group.id)
        retryAt[group.id] = now + .milliseconds(limits.imageRetryMilliseconds)
    }

    /// Nodes that fetch an image or catch up need the log after this index.
    func oldestIndex(of group: GroupID) -> LogIndex? {
        // The checksum of a large image takes a while.
        let held = (images[group]?.map(\.metadata.index) ?? []) + [making[group]?.index].compactMap { $0 }
        return (catchUps.startIndexes(of: group) + held).min()
    }

    // MARK: - Who gets them

    func didSend(_ snapshot: Snapshot, to peer: NodeID, _ group: GroupID) {
        receivers[Receiver(node: peer, group: group)] = now
        catchUps.sentImage(to: peer, group, index: snapshot.metadata.index)
    }

    func fetchedByteCount(by peer: NodeID, _ group: GroupID) -> UInt64 {
        offsets[Receiver(node: peer, group: group)] ?? 0
    }

    /// The follower may have lost the offer: it is repeated.
    func giveUp(_ peer: NodeID, _ group: GroupID) {
        guard receivers.removeValue(forKey: Receiver(node: peer, group: group)) != nil else { return }
        groups[group]?.core.reportSnapshot(peer, succeeded: false)
        node.requestTurn()
    }

    func read(
        _ request: ReadImageRequest, completion: @escaping (Result<ReadImageResponse, GRPCStatus>) -> Void
    ) {
        guard let image = images[request.groupID]?.first(where: { $0.id == request.imageID }) else {
            return completion(
                .failure(GRPCStatus(code: .notFound, message: "node \(node.id) does not have this image any more")))
        }
        guard image.file.readerCount < limits.imageReaderCountMax else {
            return completion(
                .failure(GRPCStatus(code: .resourceExhausted, message: "too many pieces of this image are being read")))
        }
        let receiver = Receiver(node: request.fromNodeID, group: request.groupID)
        if receivers[receiver] != nil { (receivers[receiver], offsets[receiver]) = (now, request.offset) }
        image.file.read(at: request.offset) { [weak self, counts = node.metrics.images] result in
            switch result {
            case .success(let piece):
                counts.sentBytes += UInt64(piece.bytes.count)
                completion(.success(ReadImageResponse(data: piece.bytes, checksum: StateFiles.checksumOf(piece.bytes))))
            case .failure(.closed): completion(.failure(GRPCStatus(code: .notFound, message: "the image is gone")))
            case .failure(let error):
                completion(.failure(GRPCStatus(code: .internalError, message: "the image cannot be read: \(error)")))
                if let self, !isClosed, let group = groups[request.groupID] { recordFailure(error, of: group) }
            }
        }
    }

    /// Drops what nobody fetches any more.
    func tick() {
        if images.isEmpty, receivers.isEmpty { return }
        offsets = offsets.filter { receivers[$0.key] != nil }
        for (receiver, time) in receivers.ordered(by: { ($0.key.group, $0.key.node) < ($1.key.group, $1.key.node) }) {
            let group = groups[receiver.group]
            if group?.progress(of: receiver.node)?.state != .snapshot {
                receivers[receiver] = nil
            } else if now >= time + idleTimeMax {
                giveUp(receiver.node, receiver.group)
            }
        }
        for group in groups {
            let isOver = { [idleTimeMax] (image: Image) in image.file.idleTime >= idleTimeMax || image.file.isOutdated }
            for image in images[group.id] ?? [] where isOver(image) { image.file.remove() }
            images[group.id]?.removeAll(where: isOver)
            if images[group.id]?.isEmpty == true { images[group.id] = nil }
        }
    }

    func collect(into exposition: inout Exposition) {
        let all = images.values.joined()
        exposition.gauge("raftoral_images", "Images that wait here for other nodes to read them.", all.count)
        let oldest = all.map(\.madeAt).min() ?? now
        exposition.gauge(
            "raftoral_image_age_seconds", "Age of the oldest of them; 0 without any.",
            Double(now - min(now, oldest)) / 1_000_000_000)
    }

    func close() {
        isClosed = true
        for image in images.values.joined() { image.file.remove() }
        images = FlatMap()
    }
}
