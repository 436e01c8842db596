import RaftoralBase

// The table `reset_pieces`. It is empty unless a large reset is in progress.
extension StateRows {
    /// A piece never changes, so it is written once.
    func write(resetPieces pieces: [StoredResetPiece]) throws(StorageError) {
        var stored: [LogIndex] = []
        try each("SELECT log_index FROM reset_pieces") { stored.append(LogIndex($0.number(0))) }
        for index in stored where !pieces.contains(where: { $0.index == index }) {
            try database.execute("DELETE FROM reset_pieces WHERE log_index = ?", .number(index.rawValue))
        }
        for piece in pieces where !stored.contains(piece.index) {
            try database.execute(
                "INSERT INTO reset_pieces VALUES (?, ?, ?, ?)", .number(piece.index.rawValue),
                .integer(piece.timeMilliseconds), .text(piece.runID), .bytes(piece.content))
        }
    }

    func resetPieces() throws(StorageError) -> [StoredResetPiece] {
        var pieces: [StoredResetPiece] = []
        try each("SELECT log_index, time_ms, run_id, content FROM reset_pieces ORDER BY log_index") { row in
            pieces.append(
                StoredResetPiece(
                    index: LogIndex(row.number(0)), timeMilliseconds: row.integer(1), runID: row.text(2),
                    content: row.bytes(3)))
        }
        return pieces
    }
}
