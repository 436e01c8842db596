import RaftoralBase
import RaftoralMessages
import RaftoralTransport

/// Encoded runs that exceed one message, while their pieces arrive.
struct RunUploads {
    /// One run that is imported, with its history and its description.
    static let runByteCountMax = 112 << 20
    /// The pieces of an imported run are dropped when no further one has come for this long.
    static let uploadIdleMillisecondsMax: UInt64 = 10_000
    /// A smaller upload counts as this large, which bounds the number of uploads.
    private static let countedByteCount = 1 << 20

    private struct Upload {
        let byteCount: Int
        var bytes: [UInt8] = []
        var touchedAt: Nanoseconds = 0
    }

    /// By namespace and id.
    private var uploads: [[String]: Upload] = [:]

    private static var lost: GRPCStatus {
        GRPCStatus(.aborted, "the leader lacks pieces of this upload: send them again from the first")
    }

    /// - Parameter room: the bytes that all uploads may take. While there is any, a single upload may take more.
    mutating func add(_ piece: UploadRunRequest, room: Int, now: Nanoseconds) throws(GRPCStatus) {
        guard piece.byteCount <= Self.runByteCountMax else {
            throw GRPCStatus(
                .outOfRange,
                "the run has \(piece.byteCount) bytes, and at most \(Self.runByteCountMax) can be imported: leave it out"
            )
        }
        guard piece.uploadID.utf8.count + piece.namespace.utf8.count <= 2_048, !piece.uploadID.isEmpty,
            piece.offset <= piece.byteCount, piece.content.count <= piece.byteCount - piece.offset
        else { throw GRPCStatus(.invalidArgument, "a piece needs a short upload_id, and must end within byte_count") }
        let (key, byteCount) = ([piece.namespace, piece.uploadID], Int(piece.byteCount))
        if uploads[key] == nil, piece.offset == 0 {
            let total = uploads.values.reduce(byteCount) { $0 + max($1.byteCount, Self.countedByteCount) }
            guard total <= room || uploads.isEmpty && room > 0 else { throw RunIntake.busy }
            uploads[key] = Upload(byteCount: byteCount)
            uploads[key]?.bytes.reserveCapacity(byteCount)
        }
        guard uploads[key]?.byteCount == byteCount, let count = uploads[key]?.bytes.count, piece.offset <= count else {
            throw Self.lost
        }
        // A repeated piece adds nothing.
        uploads[key]?.bytes += piece.content.dropFirst(count - Int(piece.offset))
        uploads[key]?.touchedAt = now
    }

    mutating func take(_ id: String, in namespace: String) throws(GRPCStatus) -> [UInt8] {
        guard let upload = uploads.removeValue(forKey: [namespace, id]), upload.bytes.count == upload.byteCount else {
            throw Self.lost
        }
        return upload.bytes
    }

    mutating func dropAbandoned(now: Nanoseconds) {
        guard !uploads.isEmpty else { return }
        uploads = uploads.filter { now < $0.value.touchedAt + .milliseconds(Self.uploadIdleMillisecondsMax) }
    }
}
