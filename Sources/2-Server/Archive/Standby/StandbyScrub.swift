import RaftoralBase
import RaftoralStorage

/// Reads all pages of a standby's store: slowly all the time, and at full speed as a *proof* before a planned switch.
final class StandbyScrub {
    /// The standby follows the archive between such parts of a proof.
    private static let sliceTime = Nanoseconds.milliseconds(500)
    private static let passPause = Nanoseconds.seconds(10)

    var wantedID: UInt64 = 0
    private(set) var provenID: UInt64 = 0
    private var begunID: UInt64 = 0
    private var piece: UInt64 = 0
    private var dueAt: Nanoseconds = 0

    var byteCount: UInt64 { piece * StatePages.pieceByteCount }

    /// Another file has taken the place of the store.
    func restart() { (provenID, begunID, piece) = (0, 0, 0) }

    func advance(in replayer: Replayer, _ clock: any Clock) async throws(ArchiveError) {
        if wantedID != begunID {
            let id = wantedID
            try await replayer.flush()
            (begunID, piece) = (id, 0)
        }
        let end = clock.now + Self.sliceTime
        while begunID == provenID ? clock.now >= dueAt : clock.now < end,
            let next = try await replayer.scrub(piece: piece)
        {
            (piece, dueAt) = (next, clock.now + (next == 0 ? Self.passPause : Self.sliceTime))
            if next == 0 { provenID = begunID }
        }
    }
}
