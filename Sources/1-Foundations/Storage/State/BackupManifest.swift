import RaftoralBase

/// Describes the backup of a cluster with several groups: a folder with one ordinary backup file for each group, all of one time.
///
/// A writer calls `prepare`, writes each file to its `stagedPath`, and calls `complete`. The manifest is replaced as a whole, so a
/// crash leaves the former backup of the folder or the new one. All calls block.
///
///     manifest: magic | cluster id | time i64 | encoded `DirectoryState` | count of files
///               | group and last index of each, u64 | checksum of all before
///
/// A file is named `group-N.sqlite.TIME` until the manifest is durable, and readers prefer that name.
package struct BackupManifest: Equatable, Sendable {
    package struct Part: Equatable, Sendable {
        package var group: GroupID
        /// Of the last entry in the file.
        package var index: LogIndex

        package init(group: GroupID, index: LogIndex) { (self.group, self.index) = (group, index) }
    }

    private struct File: RecordFile {
        static let name = "manifest"
        static let magic = Array("RAFTOBM1".utf8)
        /// The manifest of a backup.
        static let byteCountMax: UInt64 = 64 << 20

        let directory: String
        let disk: any Disk
    }

    package var clusterID: String
    /// The files have all entries up to this time of the cluster, and no later one.
    package var milliseconds: Int64
    /// As in `BackupInfo`. It may be of a later time: a restore counts a split as committed exactly if its new group has a part.
    package var directory: [UInt8]
    package var parts: [Part]

    package init(clusterID: String, milliseconds: Int64, directory: [UInt8], parts: [Part] = []) {
        (self.clusterID, self.milliseconds, self.directory, self.parts) = (clusterID, milliseconds, directory, parts)
    }

    package static func path(of group: GroupID, in folder: String) -> String {
        filePath(folder, "group-\(group).sqlite")
    }

    // MARK: - Writing

    /// Creates the folder if it is missing.
    package static func prepare(_ folder: String, disk: any Disk) throws(StorageError) {
        try onDisk { () throws(DiskError) in try disk.createDurableDirectory(folder) }
        try (try? load(from: folder, disk: disk))?.nameFiles(in: folder, disk)
    }

    package func stagedPath(of group: GroupID, in folder: String) -> String {
        "\(Self.path(of: group, in: folder)).\(milliseconds)"
    }

    /// Precondition: the files of all parts are durable. Deletes those of earlier backups and attempts in the folder.
    package func complete(in folder: String, disk: any Disk) throws(StorageError) {
        var writer = ByteWriter()
        writer.append(text: clusterID)
        writer.append(fixed: UInt64(bitPattern: milliseconds))
        writer.append(string: directory)
        writer.append(varint: UInt64(parts.count))
        for part in parts {
            writer.append(fixed: part.group.rawValue)
            writer.append(fixed: part.index.rawValue)
        }
        try onDisk { () throws(DiskError) in try disk.synchronizeDirectory(folder) }
        try File(directory: folder, disk: disk).save(writer.bytes)
        try nameFiles(in: folder, disk)
        let kept = parts.map { Self.path(of: $0.group, in: folder) }
        for name in try disk.names(in: folder) where Self.isOfPart(name) && !kept.contains(filePath(folder, name)) {
            try? disk.remove(filePath(folder, name))
        }
    }

    private static func isOfPart(_ name: String) -> Bool {
        let words = name.split(separator: ".")
        return name.hasPrefix("group-") && UInt64(words[0].dropFirst(6)) != nil && words.dropFirst().first == "sqlite"
            && words.dropFirst(2).allSatisfy { Int64($0) != nil || "." + $0 == IncomingFile.temporarySuffix }
    }

    private func nameFiles(in folder: String, _ disk: any Disk) throws(StorageError) {
        try onDisk { () throws(DiskError) in
            for part in parts {
                let (found, named) = (
                    file(of: part.group, in: folder, disk: disk), Self.path(of: part.group, in: folder)
                )
                if found != named { try disk.rename(found, to: named) }
            }
            try disk.synchronizeDirectory(folder)
        }
    }

    // MARK: - Reading

    package static func exists(in folder: String, disk: any Disk) -> Bool {
        (try? disk.list(folder))?.contains(File.name) == true
    }

    /// Returns nil unless the path is a folder with a manifest.
    package static func load(from folder: String, disk: any Disk) throws(StorageError) -> BackupManifest? {
        let file = File(directory: folder, disk: disk)
        guard exists(in: folder, disk: disk), let content = try file.load() else { return nil }
        do throws(MalformedBytes) {
            var reader = ByteReader(content)
            var manifest = BackupManifest(
                clusterID: try reader.text(), milliseconds: try reader.signed(), directory: try reader.string())
            for _ in 0..<(try reader.count(minimumByteCount: 16)) {
                manifest.parts.append(Part(group: GroupID(try reader.fixed64()), index: LogIndex(try reader.fixed64())))
            }
            try reader.end()
            return manifest
        } catch {
            throw .damaged(file: file.path, offset: UInt64(error.offset), reason: "expected \(error.expected)")
        }
    }

    /// After a crash of the writer, a file may still have its staged name.
    package func file(of group: GroupID, in folder: String, disk: any Disk) -> String {
        let staged = stagedPath(of: group, in: folder)
        return (try? disk.open(staged, .readOnly))?.close() != nil ? staged : Self.path(of: group, in: folder)
    }
}
