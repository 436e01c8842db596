import RaftoralBase

/// Writes a file under a temporary name, piece by piece, and gives it its own name once it is whole and durable.
public final class IncomingFile: @unchecked Sendable {
    // Sendable: one piece of work uses it at a time.
    private let path: String
    let temporaryPath: String
    private let disk: any Disk
    private let file: any DiskFile
    public private(set) var byteCount: UInt64 = 0
    public private(set) var checksum: UInt32 = 0
    /// The disk has been asked to write the file up to here.
    private var submittedByteCount: UInt64 = 0

    public static let temporarySuffix = ".part"
    /// The part of a copy that may wait for the disk in the system's memory. More would delay the log when it is written at once.
    private static let unwrittenByteCountMax: UInt64 = 32 << 20

    public init(_ path: String, disk: any Disk) throws(StorageError) {
        self.path = path
        self.disk = disk
        temporaryPath = path + Self.temporarySuffix
        file = try onDisk { [temporaryPath] () throws(DiskError) in
            do throws(DiskError) { try disk.remove(temporaryPath) } catch { if error.kind != .notFound { throw error } }
            return try disk.open(temporaryPath, .createNew)
        }
    }

    public func append(_ piece: [UInt8]) throws(StorageError) {
        try onDisk { () throws(DiskError) in try file.write(piece, at: byteCount) }
        byteCount += UInt64(piece.count)
        checksum = StateFiles.checksumOf(piece, continuing: checksum)
        if byteCount >= submittedByteCount + StatePages.pieceByteCount { try writeBack() }
    }

    /// Lets the disk work while further pieces arrive.
    private func writeBack() throws(StorageError) {
        let (start, end, lag) = (submittedByteCount, DiskUnit.floor(byteCount), Self.unwrittenByteCountMax)
        submittedByteCount = end
        try onDisk { () throws(DiskError) in
            try file.writeBack(start..<end, waits: false)
            try file.writeBack(start - min(start, lag)..<end - min(end, lag), waits: true)
        }
    }

    /// Replaces bytes that were appended. `checksum` does not follow.
    package func overwrite(_ bytes: [UInt8], at offset: UInt64) throws(StorageError) {
        try onDisk { () throws(DiskError) in try file.write(bytes, at: offset) }
    }

    public func finish() throws(StorageError) {
        try onDisk { () throws(DiskError) in
            try file.synchronizeData()
            file.close()
            try disk.rename(temporaryPath, to: path)
            try disk.synchronizeDirectory(parentDirectory(of: path))
        }
    }

    func close() { file.close() }

    public func abandon() {
        file.close()
        try? disk.remove(temporaryPath)
    }
}
