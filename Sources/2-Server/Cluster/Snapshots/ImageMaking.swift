import RaftoralBase
import RaftoralStorage

/// A whole image of a group's state store.
struct MadeImage {
    let head: StateHead
    let file: FileServer
}

struct ImageProgress {
    var copiedByteCount: UInt64 = 0
    var byteCount: UInt64 = 0
    /// Of the image; nil until it is known.
    var index: LogIndex?
}

/// Logs how far long work on a group's state has come, every few seconds.
package final class ProgressReport {
    private let what: StaticString
    private let group: GroupID
    private let node: NodeContext
    private var reportedAt: Nanoseconds

    package init(_ what: StaticString, of group: GroupID, _ node: NodeContext) {
        (self.what, self.group, self.node, reportedAt) = (what, group, node, node.clock.now)
    }

    package func update(_ doneByteCount: UInt64, of byteCount: UInt64) {
        guard node.clock.now >= reportedAt + .seconds(5) else { return }
        reportedAt = node.clock.now
        let percent = Int(100 * Double(doneByteCount) / Double(max(1, byteCount)))
        node.log(.info, what, ["group": "\(group)", "percent": "\(percent)", "bytes": "\(byteCount)"])
    }
}

/// Makes an image of everything that a group has applied now, or more, without copying its store.
///
/// It reads every page once, for the checksum that a reader gets first. After a failure nothing is left at `path`.
struct ImageMaking {
    typealias Completion = (Result<MadeImage, StorageError>) -> Void

    let stores: GroupStores
    let group: GroupID
    let path: String
    var backup: BackupInfo?
    /// The reader of the backup does not need the size and the checksum first.
    var acceptsHeadLast = false
    var isCancelled: () -> Bool = { false }
    /// The first call comes as soon as the state in the image is fixed.
    var progress: (ImageProgress) -> Void = { _ in }

    private var isOver: Bool { stores.node.phase == .stopped || isCancelled() }

    func start(completion: @escaping Completion) {
        stores.whenCurrent(group) { result in
            let store: GroupStore
            do throws(StorageError) { store = try result.get() } catch { return completion(.failure(error)) }
            // At worst every page changes while the store is pinned.
            if group == .membership || stores.disk.reserve.hasSpaceForCopy {
                store.pin(at: path) { open($0, index: try? $0.get().head.metadata.index, completion) }
            } else {
                store.freeze { open($0, index: nil, completion) }
            }
        }
    }

    private func open(
        _ source: Result<some ImageSource, StorageError>, index: LogIndex?, _ completion: @escaping Completion
    ) {
        let image: StateImage
        do throws(StorageError) { image = StateImage(of: try source.get(), at: path) } catch {
            return completion(.failure(error))
        }
        progress(ImageProgress(index: index))
        let file = FileServer(image, pace: stores.copyPace, node: stores.node)
        if group != .membership, image.source is PinnedStore {
            // The old pages that the image keeps must not take the space that the node needs for deletions.
            let full = DiskError(
                kind: .noSpace, operation: "write", path: path, reason: "the disk has become almost full")
            file.obstacle = { [reserve = stores.disk.reserve] in reserve.isReached ? .noSpace(full) : nil }
        }
        let finish = { (result: Result<StateHead, StorageError>) in
            if case .failure = result { file.remove() }
            completion(result.map { MadeImage(head: $0, file: file) })
        }
        file.perform(isCancelled: { isOver }) {
            [group, schema = stores.schema, backup] image throws(StorageError) -> StateHead? in
            try image.open(group: group, schema: schema, backup: backup)
        } completion: { result in
            guard case .success(let head) = result, !(acceptsHeadLast && image.isRewritten) else {
                return finish(result)
            }
            measure(file, head, finish)
        }
    }

    private func measure(
        _ file: FileServer, _ head: StateHead, _ completion: @escaping (Result<StateHead, StorageError>) -> Void
    ) {
        let (report, count) = (ProgressReport("checking the state", of: group, stores.node), file.pieceByteCountMax)
        // A piece that is only read disturbs much less than one that is also sent and written.
        file.perform(byteCount: count, cost: count / 4) {
            report.update(file.checkedByteCount, of: file.byteCount)
            progress(
                ImageProgress(
                    copiedByteCount: file.checkedByteCount, byteCount: file.byteCount, index: head.metadata.index))
            return isOver
        } _: { image throws(StorageError) -> StateHead? in
            try image.measure(byteCountMax: count)
            return image.isMeasured ? head : nil
        } completion: {
            completion($0)
        }
    }
}
