import RaftoralBase
import RaftoralReactor

/// An object store in a folder, which is usually on a network mount. It runs the calls of `ObjectFolder` off the loop.
final class FolderStore: ObjectStore {
    /// Threads that read and write the folder of an archive.
    static let folderThreadCountMax = 8
    /// How long one call waits for the folder of an archive.
    static let folderCallMillisecondsMax: UInt64 = 60_000

    let location: String
    private let folder: ObjectFolder
    private let work: DetachedWork

    init(_ path: String, on loop: EventLoop) {
        location = path
        folder = ObjectFolder(path)
        work = DetachedWork(on: loop, threadCountMax: Self.folderThreadCountMax)
    }

    func create(_ name: String, _ content: [UInt8], completion: @escaping Completion<Bool>) {
        perform(completion) { folder throws(ObjectStoreError) in try folder.create(name, content) }
    }

    func get(_ name: String, byteCountMax: Int, completion: @escaping Completion<[UInt8]?>) {
        perform(completion) { folder throws(ObjectStoreError) in try folder.get(name, byteCountMax: byteCountMax) }
    }

    func list(_ prefix: String, after: String, countMax: Int, completion: @escaping Completion<[String]>) {
        perform(completion) { folder throws(ObjectStoreError) in
            try folder.list(prefix, after: after, countMax: countMax)
        }
    }

    func delete(_ name: String, completion: @escaping Completion<Void>) {
        perform(completion) { folder throws(ObjectStoreError) in try folder.delete(name) }
    }

    private func perform<Value: Sendable>(
        _ completion: @escaping Completion<Value>,
        _ body: @escaping @Sendable (ObjectFolder) throws(ObjectStoreError) -> Value
    ) {
        work.perform(within: .milliseconds(Self.folderCallMillisecondsMax)) { [folder] in
            Result { () throws(ObjectStoreError) in try body(folder) }
        } completion: { [location] result in
            let late =
                "\(location) has not answered within \(Self.folderCallMillisecondsMax / 1_000) s: check its disk or mount"
            completion(result ?? .failure(ObjectStoreError(.unavailable, late)))
        }
    }
}
