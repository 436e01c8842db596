import RaftoralBase

/// Keeps, beside the data of a node, what it knows of the instances of other nodes: bytes that are replaced as a whole.
/// Confined to one loop.
///
/// The form of the file: magic, the bytes, checksum of all before. Earlier programs do not look at it.
///
/// The bytes are an `InstanceReport`. If the file is missing, damaged or of another cluster, the node starts anyway and
/// learns its contents again.
public final class InstanceFile {
    private static let name = "instances"
    private static let temporaryName = "instances.new"
    private static let magic: [UInt8] = Array("RAFTOIN1".utf8)
    /// The file `instances`.
    private static let byteCountMax: UInt64 = 1 << 20

    private let directory: String
    private let disk: any Disk
    private let work: any Work
    public private(set) var isSaving = false
    private var closing: (() -> Void)?

    /// - Parameter directory: the data directory.
    public init(directory: String, disk: any Disk, work: any Work) {
        self.directory = directory
        self.disk = disk
        self.work = work
    }

    /// Nil when nothing was saved yet. Blocks.
    public func load() throws(StorageError) -> [UInt8]? {
        let path = filePath(directory, Self.name)
        guard let bytes = try DataDirectory.readSmallFile(path, disk, byteCountMax: Self.byteCountMax) else {
            return nil
        }
        let end = bytes.count - 4
        guard end >= Self.magic.count, bytes.starts(with: Self.magic) else {
            throw .damaged(file: path, offset: 0, reason: "it does not begin as a file of instances does")
        }
        guard crc32c(Array(bytes[..<end])) == bytes.withUnsafeBytes({ $0.load(UInt32.self, at: end) }) else {
            throw .damaged(file: path, offset: UInt64(end), reason: "the checksum does not match")
        }
        return Array(bytes[Self.magic.count..<end])
    }

    /// Replaces the file durably. Precondition: not saving. `completion` runs on the loop, unless the file is closed first.
    public func save(_ bytes: [UInt8], completion: @escaping (Result<Void, StorageError>) -> Void) {
        invariant(!isSaving && closing == nil, "one record is written at a time")
        isSaving = true
        var file = ByteWriter(capacity: Self.magic.count + bytes.count + 4)
        for byte in Self.magic + bytes { file.append(byte) }
        file.append(fixed: crc32c(file.bytes))
        work.perform { [disk, directory, content = file.bytes] () -> Result<Void, StorageError> in
            do throws(DiskError) {
                try disk.replaceFile(
                    filePath(directory, Self.name), with: [content], by: filePath(directory, Self.temporaryName))
                return .success(())
            } catch {
                return .failure(StorageError(error))
            }
        } completion: { [self] result in
            isSaving = false
            guard let end = closing else { return completion(result) }
            // It holds the owner of this file.
            closing = {}
            end()
        }
    }

    /// `completion` runs when nothing is being written any more.
    public func close(completion: @escaping () -> Void) {
        if isSaving { closing = completion } else { completion() }
    }
}
