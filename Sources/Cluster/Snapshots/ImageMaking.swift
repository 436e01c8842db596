import RaftoralBase
import RaftoralStorage

/// A whole image of a group's state store.
struct MadeImage: Sendable {
    var head: StateHead
    var byteCount: UInt64
    /// CRC-32C of the file.
    var checksum: UInt32
    /// Nil: the image is a copy on the node's disk.
    var frozen: FrozenStore?
}

struct ImageProgress {
    var copiedByteCount: UInt64 = 0
    var byteCount: UInt64 = 0
    /// Nil until all is copied.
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

extension GroupStores {
    /// Brings the state store up to what the group has applied now, or further, and copies it to `path`, at a bounded
    /// rate and without holding up the loop. After a failure nothing is left there. `prepare` changes the copy before it
    /// is measured, on another thread. `progress` hears of each piece; with the last one, of the index that the image holds.
    /// Without space for a copy, the file of the store itself is the image.
    func makeImage(
        of group: GroupID, at path: String, progress: @escaping (ImageProgress) -> Void,
        prepare: @escaping @Sendable (any Disk) throws(StorageError) -> Void = { _ in },
        completion: @escaping (Result<MadeImage, StorageError>) -> Void
    ) {
        whenCurrent(group) { [weak self] result in
            guard let self else { return }
            let store: GroupStore
            do throws(StorageError) { store = try result.get() } catch { return completion(.failure(error)) }
            guard group == .membership || disk.reserve.hasSpaceForCopy else {
                return store.freeze { [weak self, schema] result in
                    switch result {
                    case .success(let frozen):
                        self?.measure(path, frozen, prepare, completion) { () throws(StorageError) in
                            try frozen.show(at: path, group: group, schema: schema)
                        }
                    case .failure(let error): completion(.failure(error))
                    }
                }
            }
            let image = StateImage(path, disk: node.environment.disk)
            let report = ProgressReport("copying the state", of: group, node)
            let didCopy = { (index: LogIndex?) in
                let (all, left) = image.progress
                report.update(all - min(all, left), of: all)
                progress(ImageProgress(copiedByteCount: all - min(all, left), byteCount: all, index: index))
            }
            advance(image, of: store, Pacer(), didCopy) { [weak self] result in
                guard let self else { return }
                switch result {
                case .success(let head): measure(path, nil, prepare, completion) { head }
                case .failure(let error): completion(.failure(error))
                }
            }
        }
    }

    private func advance(
        _ image: StateImage, of store: GroupStore, _ pacer: Pacer, _ didCopy: @escaping (LogIndex?) -> Void,
        completion: @escaping (Result<StateHead, StorageError>) -> Void
    ) {
        var pacer = pacer
        let byteCount = UInt64(node.limits.node.imagePieceByteCount)
        let pause = pacer.take(
            byteCount, bytesPerSecondMax: node.limits.node.imageBytesPerSecondMax, now: node.clock.now)
        let step = { [weak self] in
            guard let self else { return }
            store.advance(image, byteCount: Int(byteCount)) { [weak self] result in
                if case .success(let head) = result { didCopy(head?.metadata.index) }
                switch result {
                case .success(nil): self?.advance(image, of: store, pacer, didCopy, completion: completion)
                case .success(let head?): completion(.success(head))
                case .failure(let error): completion(.failure(error))
                }
            }
        }
        if pause == 0 { return step() }
        _ = node.clock.schedule(after: pause, step)
    }

    private func measure(
        _ path: String, _ frozen: FrozenStore?, _ prepare: @escaping @Sendable (any Disk) throws(StorageError) -> Void,
        _ completion: @escaping (Result<MadeImage, StorageError>) -> Void,
        readHead: @escaping @Sendable () throws(StorageError) -> StateHead
    ) {
        let disk = frozen?.disk ?? node.environment.disk
        node.environment.work.perform { () -> Result<MadeImage, StorageError> in
            do throws(StorageError) {
                let head = try readHead()
                try prepare(disk)
                let (byteCount, checksum) = try StateFiles.measure(path, disk: disk)
                if let failure = frozen?.failure { throw failure }
                return .success(MadeImage(head: head, byteCount: byteCount, checksum: checksum, frozen: frozen))
            } catch {
                try? StateFiles.remove(path, disk)
                defer { frozen?.thaw.set() }
                // A file that has changed meanwhile only looks damaged.
                return .failure(frozen?.failure ?? error)
            }
        } completion: {
            completion($0)
        }
    }
}
