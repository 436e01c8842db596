import RaftoralBase
import RaftoralClusterClient
import RaftoralRaft
import RaftoralStorage
import RaftoralMessages
import RaftoralTransport

/// Fetches the images that snapshot messages name, before the core learns of the snapshot: at most one for each group.
///
/// The image is durable beside the state store, and the machine's state made from it, when the core gets the message.
/// Then the log says that it restarts after it, and the image becomes the state store. Confined to the loop.
final class SnapshotReceiver {
    private final class Fetch {
        let message: Message
        let metadata: SnapshotMetadata
        let reference: ImageReference
        let receiver: ImageReceiver
        var offset: UInt64 = 0
        var lastProgress: Nanoseconds
        /// The receiver is in use on another thread.
        var isWorking = false
        var isGivenUp = false
        /// This node has asked for it, and the sender need not be a leader.
        var isRequested = false
        var report: ProgressReport?
        var pieces: ReadAhead<[UInt8]>?

        init(
            _ message: Message, _ metadata: SnapshotMetadata, _ reference: ImageReference, _ receiver: ImageReceiver,
            now: Nanoseconds
        ) {
            self.message = message
            self.metadata = metadata
            self.reference = reference
            self.receiver = receiver
            lastProgress = now
        }
    }

    private let node: NodeContext
    private let groups: [RaftGroup]
    private let stores: GroupStores
    private let peers: PeerTable
    private let mailbox: Mailbox
    private var fetches = FlatMap<GroupID, Fetch>()
    /// Whole, and not yet taken by the core.
    private var arrived = FlatMap<GroupID, IncomingState>()
    /// Another one was named while a fetch was under way, or the files of one were being removed.
    private var postponed: [GroupID: Message] = [:]
    private var removalCounts: [GroupID: Int] = [:]
    private var workCount = 0
    private var onIdle: (() -> Void)?

    init(node: NodeContext, groups: [RaftGroup], stores: GroupStores, peers: PeerTable, mailbox: Mailbox) {
        self.node = node
        self.groups = groups
        self.stores = stores
        self.peers = peers
        self.mailbox = mailbox
    }

    private var limits: NodeLimits { node.limits.node }
    private var now: Nanoseconds { node.clock.now }

    // MARK: - Snapshot messages

    /// False when the core can have the message at once: it would not take the snapshot.
    func takesCareOf(_ message: Message, _ group: RaftGroup) -> Bool {
        guard let snapshot = message.snapshot, message.term >= group.core.term else { return true }
        // One after the other: the leader offers again what is still needed then.
        if group.core.isRestoring || stores[group.id]?.state == .adopting { return true }
        if let state = arrived[group.id], group.core.needsSnapshot(state.metadata) {
            // A leader of an earlier term may lack entries that the image has.
            if message.term >= state.term { step(message, with: state, group) }
            return true
        }
        guard group.core.needsSnapshot(snapshot.metadata) else { return false }
        // The group may be skipping entries for the image that has arrived.
        if group.damage == nil || arrived[group.id] == nil { begin(message, snapshot, group) }
        return true
    }

    /// Whichever leader the image came from, it is of what every later one has in its log.
    private func step(_ message: Message, with state: IncomingState, _ group: RaftGroup) {
        arrived[group.id] = nil
        var message = message
        message.snapshot = Snapshot(metadata: state.metadata, data: [])
        if !group.step(message, with: state) { remove(state.path, of: group.id) }
    }

    // MARK: - Replacing a damaged store

    func isBusy(with group: RaftGroup) -> Bool {
        fetches[group.id] != nil || arrived[group.id] != nil || removalCounts[group.id] != nil || group.core.isRestoring
    }

    /// - Parameter message: a member's offer. The core never sees it.
    func fetchReplacement(_ message: Message, _ group: RaftGroup) {
        guard let snapshot = message.snapshot, group.damage != nil, isNeeded(snapshot.metadata, by: group),
            !isBusy(with: group)
        else { return }
        begin(message, snapshot, group)
        fetches[group.id]?.isRequested = true
    }

    /// Brings a damaged group to the index of the image that has arrived, and returns the image once the group is there.
    func takeReplacement(for group: RaftGroup) -> IncomingState? {
        guard let state = arrived[group.id], !group.core.isRestoring else { return nil }
        let index = state.metadata.index
        if index == group.appliedIndex { return arrived.removeValue(forKey: group.id) }
        if index <= group.core.commitIndex {
            guard group.applyEnd < index else { return nil }
            group.applyEnd = index
            node.requestTurn()
        } else if group.core.needsSnapshot(state.metadata), group.core.term >= state.term, group.leader != .none,
            !group.isLeader
        {
            // The log here ends before the image, so it is a snapshot like those that the leader sends.
            step(Message(kind: .snapshot, to: node.id, from: group.leader, term: group.core.term), with: state, group)
            node.requestTurn()
        }
        return nil
    }

    private func isNeeded(_ metadata: SnapshotMetadata, by group: RaftGroup) -> Bool {
        group.core.needsSnapshot(metadata) || group.damage != nil && metadata.index >= group.appliedIndex
    }

    // MARK: - Fetching

    private func begin(_ message: Message, _ snapshot: Snapshot, _ group: RaftGroup) {
        guard let reference = try? ImageReference(decoding: snapshot.data),
            reference.byteCount <= limits.imageByteCountMax
        else {
            node.metrics.images.refused += 1
            return node.log(
                .warning, "cannot use a snapshot: it names no image, or one that is too large",
                ["group": "\(group.id)", "from": "\(message.from)"])
        }
        if let known = fetches[group.id] {
            if known.reference == reference, known.metadata == snapshot.metadata { return }
            reached("a second snapshot is offered during a fetch")
            postponed[group.id] = message
            // What its own leader has replaced is there until nobody reads it any more.
            let isElsewhere =
                !known.isRequested && known.message.from != message.from && known.offset < known.reference.byteCount
            if isElsewhere { giveUp(group.id) }
            return
        }
        if removalCounts[group.id] != nil {
            postponed[group.id] = message
            return
        }
        let receiver = ImageReceiver(
            group.id, snapshot.metadata, byteCount: reference.byteCount, directory: stores.directory.statePath,
            disk: node.environment.disk)
        let fetch = Fetch(message, snapshot.metadata, reference, receiver, now: now)
        fetches[group.id] = fetch
        fetch.pieces = pieces(of: reference, group.id, from: message.from)
        fetch.report = ProgressReport("fetching the state", of: group.id, node)
        node.log(
            .debug, "fetches the state",
            [
                "group": "\(group.id)", "from": "\(message.from)", "index": "\(snapshot.metadata.index)",
                "bytes": "\(reference.byteCount)",
            ])
        next(fetch, group)
    }

    private func isCurrent(_ fetch: Fetch, _ group: RaftGroup) -> Bool {
        node.phase != .stopped && fetches[group.id] === fetch && !fetch.isGivenUp
    }

    private func next(_ fetch: Fetch, _ group: RaftGroup) {
        guard isCurrent(fetch, group) else { return }
        if fetch.offset == fetch.reference.byteCount { return finish(fetch, group) }
        fetch.pieces?.read(at: fetch.offset) { [weak self, weak fetch] in if let fetch { self?.take($0, fetch, group) }
        }
    }

    private func pieces(of image: ImageReference, _ group: GroupID, from peer: NodeID) -> ReadAhead<[UInt8]> {
        ReadAhead(upTo: image.byteCount, clock: node.clock) { [weak self] offset, completion in
            guard let self, let address = peers.address(of: peer) else {
                return completion(.failure(GRPCStatus(.unavailable, "the address of node \(peer) is not known yet")))
            }
            let request = ReadImageRequest(groupID: group, imageID: image.imageID, offset: offset, fromNodeID: node.id)
            peers.links.call(
                RaftServicePath.readImage, request.encoded(), to: peer, at: address,
                timeout: .milliseconds(limits.imagePieceTimeoutMilliseconds), completion: completion)
        }
    }

    private func take(_ result: Result<[UInt8], GRPCStatus>, _ fetch: Fetch, _ group: RaftGroup) {
        guard isCurrent(fetch, group) else { return }
        switch result {
        case .failure(let status):
            // It has to begin anew, with what the leader says the next time.
            if status.code == .notFound { return giveUp(group.id) }
            retryLater(fetch, group)
        case .success(let bytes):
            guard let piece = try? ReadImageResponse(decoding: bytes), !piece.data.isEmpty,
                StateFiles.checksumOf(piece.data) == piece.checksum,
                UInt64(piece.data.count) <= fetch.reference.byteCount - fetch.offset
            else { return retryLater(fetch, group) }
            append(piece.data, fetch, group)
        }
    }

    private func append(_ piece: [UInt8], _ fetch: Fetch, _ group: RaftGroup) {
        work(fetch, of: group) { receiver throws(StorageError) in
            try receiver.append(piece)
        } completion: { [weak self] result in
            guard let self, isCurrent(fetch, group) else { return }
            if case .failure(let error) = result { return fail(error, group) }
            fetch.offset += UInt64(piece.count)
            node.metrics.images.fetchedBytes += UInt64(piece.count)
            fetch.lastProgress = now
            fetch.report?.update(fetch.offset, of: fetch.reference.byteCount)
            next(fetch, group)
        }
    }

    private func retryLater(_ fetch: Fetch, _ group: RaftGroup) {
        _ = node.clock.schedule(after: .milliseconds(limits.imageRetryMilliseconds)) { [weak self] in
            self?.next(fetch, group)
        }
    }

    private func finish(_ fetch: Fetch, _ group: RaftGroup) {
        let reference = fetch.reference
        let (prepare, schema, stateLimits) = (group.machine.preparation, stores.schema, node.limits.state)
        work(fetch, of: group) { receiver throws(StorageError) -> (digest: UInt64, machine: PreparedState) in
            try receiver.finish(checksum: reference.checksum, schema: schema, limits: stateLimits) {
                ($0.head.digest, try prepare($0))
            }
        } completion: { [weak self] result in
            guard let self, isCurrent(fetch, group) else { return }
            switch result {
            case .failure(let error): fail(error, group)
            case .success(let (digest, machine)):
                node.log.attempted(result, Self.failure, of: group.id)
                fetches[group.id] = nil
                postponed[group.id] = nil
                arrived[group.id] = IncomingState(
                    metadata: fetch.metadata, digest: digest, machine: machine, path: fetch.receiver.path,
                    term: fetch.message.term)
                if fetch.isRequested { return node.requestTurn() }
                var message = fetch.message
                if message.term < group.core.term, group.core.leader != .none, group.core.leader != node.id {
                    reached("a snapshot arrives after the term of its sender")
                    (message.term, message.from) = (group.core.term, group.core.leader)
                }
                mailbox.enqueue(message, group: group.id)
            }
        }
    }

    private static var failure: StaticString { "cannot take the state from another node" }

    /// A full disk, or an image that is not what it should be: the leader tells of one again. Anything else that the disk
    /// refuses stops the node, as it does under the log.
    private func fail(_ error: StorageError, _ group: RaftGroup) {
        giveUp(group.id)
        switch error {
        case .noSpace, .damaged:
            node.metrics.images.failed += 1
            node.log.attempted(Result<Void, _>.failure(error), Self.failure, of: group.id)
        default: node.stop(because: .storage(error))
        }
    }

    // MARK: - Giving up

    /// Gives up what makes no progress, and what nobody needs any more.
    func tick() {
        let end = Nanoseconds.milliseconds(2 * limits.imageIdleMilliseconds)
        for group in groups {
            if let fetch = fetches[group.id], !fetch.isWorking {
                if now >= fetch.lastProgress + end || !isNeeded(fetch.metadata, by: group) { giveUp(group.id) }
            }
            if let state = arrived[group.id], !isNeeded(state.metadata, by: group) {
                arrived[group.id] = nil
                remove(state.path, of: group.id)
            }
        }
    }

    private func giveUp(_ group: GroupID) {
        guard let fetch = fetches[group], !fetch.isGivenUp else { return }
        fetch.isGivenUp = true
        if fetch.isWorking { return }
        end(fetch, group)
    }

    private func end(_ fetch: Fetch, _ group: GroupID) {
        if fetches[group] === fetch { fetches[group] = nil }
        remove(of: group) { [receiver = fetch.receiver] in receiver.remove() }
    }

    private func remove(_ path: String, of group: GroupID) {
        remove(of: group) { [disk = node.environment.disk] in try? StateFiles.remove(path, disk) }
    }

    /// A file of the same name may be made only after that.
    private func remove(of group: GroupID, _ body: @escaping @Sendable () -> Void) {
        removalCounts[group, default: 0] += 1
        perform(body) { [self] in
            let rest = (removalCounts[group] ?? 1) - 1
            removalCounts[group] = rest > 0 ? rest : nil
            guard rest == 0, let message = postponed.removeValue(forKey: group) else { return }
            mailbox.enqueue(message, group: group)
        }
    }

    // MARK: - Work

    private func work<Output: Sendable>(
        _ fetch: Fetch, of group: RaftGroup,
        _ body: @escaping @Sendable (ImageReceiver) throws(StorageError) -> Output,
        completion: @escaping (Result<Output, StorageError>) -> Void
    ) {
        fetch.isWorking = true
        let receiver = fetch.receiver
        perform { () -> Result<Output, StorageError> in
            do throws(StorageError) { return .success(try body(receiver)) } catch { return .failure(error) }
        } completion: { [self] result in
            fetch.isWorking = false
            fetch.isGivenUp ? end(fetch, group.id) : completion(result)
        }
    }

    private func perform<Output: Sendable>(
        _ body: @escaping @Sendable () -> Output, completion: @escaping (Output) -> Void
    ) {
        workCount += 1
        node.environment.work.perform(body) { [self] output in
            workCount -= 1
            if onIdle == nil { completion(output) }
            guard workCount == 0, let end = onIdle else { return }
            // It holds the node, which holds this.
            onIdle = {}
            end()
        }
    }

    /// `completion` runs when nothing is in use any more. What has not been taken goes at the next start.
    func close(completion: @escaping () -> Void) {
        let open = fetches.values.map(\.receiver)
        fetches = FlatMap()
        arrived = FlatMap()
        postponed = [:]
        let end = {
            for receiver in open { receiver.close() }
            completion()
        }
        if workCount == 0 { return end() }
        onIdle = end
    }
}

/// What an image that came from another node holds.
struct IncomingState {
    let metadata: SnapshotMetadata
    let digest: UInt64
    let machine: PreparedState
    /// Durable, beside the state store.
    let path: String
    /// Of its sender. The leaders of this term and of later ones have all its entries.
    var term: Term = 0
}
