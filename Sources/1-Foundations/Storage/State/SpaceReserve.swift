import RaftoralBase

/// Free disk space that new work must leave. Deleting needs space, too, because it goes through the log and the journal.
package enum SpaceReserve {
    /// The free space that a node keeps for deletions, lists and restarts. It keeps a quarter of its state store, up to this size.
    package static let freeByteCountMax: UInt64 = 256 << 20
    /// With less free space, a store deletes in small transactions, and returns all its free pages to the file system.
    package static let scarceByteCount = 2 * freeByteCountMax

    package static func byteCount(forStoreOf storeByteCount: UInt64, _ limits: LogLimits) -> UInt64 {
        min(max(storeByteCount / 4, 4 * min(limits.reserveByteCount, freeByteCountMax)), freeByteCountMax)
    }
}

extension StateDatabase {
    /// Runs `body`, which deletes rows, and then returns some free pages to the file system. True: there are more to return.
    /// - Parameter body: gets the number of pages that it may change, so that their journal fits on the disk.
    package func deleting(_ body: (_ pageCountMax: Int) throws(StorageError) -> Void) throws(StorageError) -> Bool {
        let available = try onDisk { () throws(DiskError) in try vfs.disk.availableByteCount(parentDirectory(of: path))
        }
        guard available < SpaceReserve.scarceByteCount else {
            try body(.max)
            return try shrink(keeping: max(256, try number("PRAGMA page_count") / 4), by: 4096)
        }
        // Some builds of SQLite fill freed pages with zeros, which makes the journal as large as all that is deleted.
        let erases = try number("SELECT * FROM pragma_secure_delete") == 1
        try run("PRAGMA secure_delete = FAST")
        defer { try? run("PRAGMA secure_delete = \(erases ? "ON" : "OFF")") }
        let pageCount = max(16, Int(available) / 4 / StateVFS.pageByteCount)
        try body(pageCount)
        // A page that moves also changes the page that points to it.
        return try shrink(keeping: 16, by: min(4096, pageCount / 2))
    }

    private func shrink(keeping keptCount: Int64, by pageCount: Int) throws(StorageError) -> Bool {
        guard try number("PRAGMA freelist_count") > keptCount, try number("PRAGMA auto_vacuum") > 0 else {
            return false
        }
        try run("PRAGMA incremental_vacuum(\(pageCount))")
        return true
    }
}
