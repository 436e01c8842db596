import RaftoralBase
import RaftoralStorage

/// Writes an image of the archive to a durable file beside the store whose place it is to take.
struct ImageDownload {
    /// The attempts to read one part of an image from the archive. After them the whole download begins again.
    private static let partAttemptCountMax = 4

    let image: ImageName
    let chain: ArchiveChain
    let store: ReplayStore
    let environment: Environment
    let report: (ReplayEvent) -> Void

    /// Returns the manifest.
    func run() async throws(ArchiveError) -> ObjectHeader {
        let manifest = try await ArchiveImages(chain).manifest(of: image)
        let (disk, path, directory) = (environment.disk, store.incomingPath, store.directory)
        let file = try await onWorker { () throws(DiskError) -> any DiskFile in
            try? disk.remove(path)
            let free = try disk.availableByteCount(directory)
            guard free > manifest.imageByteCount else {
                let reason = "the image has \(manifest.imageByteCount) bytes, and \(free) are free"
                throw DiskError(kind: .noSpace, operation: "write", path: path, reason: reason)
            }
            return try disk.open(path, .createNew)
        }
        defer { file.close() }
        do throws(ArchiveError) {
            try await copy(manifest, to: file)
            try await onWorker { () throws(DiskError) in try file.synchronizeData() }
        } catch {
            try? disk.remove(path)
            throw error
        }
        return manifest
    }

    private func copy(_ manifest: ObjectHeader, to file: any DiskFile) async throws(ArchiveError) {
        var failureCount = 0
        try await ArchiveImages(chain).download(image, manifest) { _ in
            failureCount += 1
            return failureCount < Self.partAttemptCountMax && !store.isClosed
        } take: { part, offset throws(ArchiveError) in
            failureCount = 0
            try await onWorker { () throws(DiskError) in
                try part.withUnsafeBufferPointer { bytes throws(DiskError) in
                    try file.write(UnsafeRawBufferPointer(bytes), at: offset)
                }
            }
            let done = offset + UInt64(part.count)
            report(.image(index: image.index, doneByteCount: done, byteCount: manifest.imageByteCount))
        }
    }

    private func onWorker<Value: Sendable>(_ body: @escaping @Sendable () throws(DiskError) -> Value)
        async throws(ArchiveError) -> Value
    {
        guard !store.isClosed else { throw .storage(.closed) }
        do throws(DiskError) { return try await environment.work.run(body) } catch { throw ArchiveError(error) }
    }
}

extension ArchiveError {
    init(_ error: DiskError) { self = .storage(error.kind == .noSpace ? .noSpace(error) : .disk(error)) }
}
