import RaftoralBase
import RaftoralRaft

/// The name of an image of a state store that came from another node, beside the store whose place it is to take.
///
/// `GROUP-INDEX.image` is the state store of another node as of INDEX. The file gets this name when it is complete,
/// checked and durable. The log then records that it continues after INDEX. After that the node deletes the journal of
/// the old store, and renames the image to `GROUP.state`. If a crash interrupts this, the next start does the same with
/// an image that is newer than the store, and deletes others.
struct IncomingImage: Equatable {
    var group: GroupID
    var index: LogIndex

    static let suffix = ".image"

    init(group: GroupID, index: LogIndex) {
        self.group = group
        self.index = index
    }

    var name: String { "\(group)-\(index)\(Self.suffix)" }

    init?(name: String) {
        guard name.hasSuffix(Self.suffix) else { return nil }
        let parts = name.dropLast(Self.suffix.count).split(separator: "-", omittingEmptySubsequences: false)
        guard parts.count == 2, let group = UInt64(parts[0]), let index = UInt64(parts[1]) else { return nil }
        self.init(group: GroupID(group), index: LogIndex(index))
        guard self.name == name else { return nil }
    }

    /// What a crash left of an image that was not whole yet, and what SQLite kept beside one.
    static func isPartial(_ name: String, of group: GroupID) -> Bool {
        name.hasPrefix("\(group)-") && !name.hasSuffix(suffix)
    }
}

/// Receives an image of a group's state store piece by piece. Used by one piece of work at a time.
public final class ImageReceiver: @unchecked Sendable {
    // Sendable: as above.
    public let path: String
    private let group: GroupID
    private let metadata: SnapshotMetadata
    private let byteCount: UInt64
    private let disk: any Disk
    private var file: IncomingFile?

    /// - Parameters:
    ///   - byteCount: of the image.
    ///   - directory: of the state store.
    public init(
        _ group: GroupID, _ metadata: SnapshotMetadata, byteCount: UInt64, directory: String, disk: any Disk
    ) {
        self.group = group
        self.metadata = metadata
        self.byteCount = byteCount
        self.disk = disk
        path = filePath(directory, IncomingImage(group: group, index: metadata.index).name)
    }

    /// Blocks.
    public func append(_ piece: [UInt8]) throws(StorageError) {
        if file == nil {
            try StateFiles.requireSpace(for: byteCount, at: path, disk)
            file = try IncomingFile(path, disk: disk)
        }
        try file?.append(piece)
    }

    /// Checks the whole file, has `load` read it, and gives it its name, durably. Blocks.
    package func finish<State>(
        checksum: UInt32, schema: StateSchema, limits: StateLimits, load: (StoredState) throws -> State
    ) throws(StorageError) -> State {
        guard let file, file.byteCount == byteCount, file.checksum == checksum else {
            throw .damaged(file: path, offset: 0, reason: "what arrived is not what was sent")
        }
        let database = try StateDatabase(file.temporaryPath, disk: disk, cacheByteCount: limits.cacheByteCount)
        defer { database.close() }
        try schema.prepare(database)
        try database.refuseShortened(disk)
        guard let stored = try StateRows(database: database, schema: schema).load(group: group) else {
            throw .damaged(file: path, offset: 0, reason: "it holds no state")
        }
        guard stored.head.metadata == metadata else {
            throw .damaged(file: path, offset: 0, reason: "it is as of \(stored.head.metadata.index)")
        }
        let state: State
        do { state = try load(stored) } catch {
            throw error as? StorageError ?? .damaged(file: path, offset: 0, reason: "\(error)")
        }
        database.close()
        try file.finish()
        self.file = nil
        return state
    }

    /// What there is of it goes, whole or not. Blocks.
    public func remove() {
        file?.abandon()
        file = nil
        try? StateFiles.remove(path + IncomingFile.temporarySuffix, disk)
        try? StateFiles.remove(path, disk)
    }

    /// What there is of it goes at the next start.
    public func close() {
        file?.close()
        file = nil
    }
}
