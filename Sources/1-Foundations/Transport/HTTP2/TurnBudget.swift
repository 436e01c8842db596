/// The bytes of some work that one turn may do.
struct TurnBudget {
    private let byteCountMax: Int
    private var turn: UInt64 = 0
    private var usedByteCount = 0

    init(_ byteCountMax: Int) { self.byteCountMax = byteCountMax }

    /// Counts the bytes and returns true if they fit.
    mutating func take(_ byteCount: Int, turn: UInt64) -> Bool {
        if turn != self.turn { (self.turn, usedByteCount) = (turn, 0) }
        guard byteCount <= byteCountMax - usedByteCount else { return false }
        usedByteCount += byteCount
        return true
    }

    /// The same for work that has to be done in some turn, however large it is.
    mutating func takeAnySize(_ byteCount: Int, turn: UInt64) -> Bool { take(min(byteCount, byteCountMax), turn: turn) }
}
