import RaftoralBase

/// Sizes and places of sqlite.org/fileformat2.html, for the pages of a state store.
enum PageFormat {
    static let usableByteCount = StateVFS.checksumOffset
    static let fileHeaderByteCount = 100
    /// An overflow page begins with the number of the next one.
    static let overflowByteCount = usableByteCount - 4
    /// SQLite never uses this page (§1.4).
    static let lockPage = (1 << 30) / StateVFS.pageByteCount + 1

    /// Offsets in the header of the file (§1.3).
    enum Header {
        static let changeCounter = 24, pageCount = 28, firstFreePage = 32, freePageCount = 36
        static let largestRoot = 52, isIncremental = 64, validFor = 92
    }

    static let emptyPage = [UInt8](repeating: 0, count: StateVFS.pageByteCount)

    static func offset(of page: Int) -> UInt64 { UInt64(page - 1) * UInt64(StateVFS.pageByteCount) }

    /// How much of a payload is in its cell. The rest is in overflow pages (§1.6).
    static func localByteCount(of byteCount: Int, isTable: Bool) -> Int {
        let highest = isTable ? usableByteCount - 35 : (usableByteCount - 12) * 64 / 255 - 23
        if byteCount <= highest { return byteCount }
        let lowest = (usableByteCount - 12) * 32 / 255 - 23
        let filling = lowest + (byteCount - lowest) % overflowByteCount
        return filling <= highest ? filling : lowest
    }
}

/// A page of a b-tree (§1.6). Its bytes may be forged, so every offset is checked.
struct TreePage {
    enum Kind: UInt8 { case indexInterior = 2, tableInterior = 5, indexLeaf = 10, tableLeaf = 13 }

    struct Cell {
        /// In an interior page, the number of the child is here.
        let start: Int
        var rowID: Int64 = 0
        /// If the payload overflows, the number of its first overflow page follows.
        var local = 0..<0
        var overflowByteCount = 0
    }

    /// SQLite refuses a larger row (`SQLITE_MAX_LENGTH`).
    private static let rowByteCountMax: Int64 = 1_000_000_000

    var bytes: [UInt8]
    let kind: Kind
    let cellCount: Int
    private let start: Int

    init?(_ bytes: [UInt8], number: Int) {
        let start = number == 1 ? PageFormat.fileHeaderByteCount : 0
        guard let kind = Kind(rawValue: bytes[start]) else { return nil }
        (self.bytes, self.kind, self.start) = (bytes, kind, start)
        cellCount = bytes.number(at: start + 3, byteCount: 2)
        guard pointers + 2 * cellCount <= PageFormat.usableByteCount else { return nil }
    }

    var isLeaf: Bool { kind == .tableLeaf || kind == .indexLeaf }
    var isTable: Bool { kind == .tableLeaf || kind == .tableInterior }
    var lastChildOffset: Int { start + 8 }
    private var pointers: Int { start + (isLeaf ? 8 : 12) }

    /// Returns nil if the cell is malformed.
    func cell(_ index: Int) -> Cell? {
        var cell = Cell(start: bytes.number(at: pointers + 2 * index, byteCount: 2))
        guard cell.start >= pointers + 2 * cellCount, cell.start + 4 <= PageFormat.usableByteCount else { return nil }
        if kind == .tableInterior { return cell }
        var offset = cell.start + (isLeaf ? 0 : 4)
        guard let count = bytes.treeVarint(at: &offset), count >= 0, count <= Self.rowByteCountMax,
            let rowID = isTable ? bytes.treeVarint(at: &offset) : 0
        else { return nil }
        let local = PageFormat.localByteCount(of: Int(count), isTable: isTable)
        (cell.rowID, cell.local, cell.overflowByteCount) = (rowID, offset..<offset + local, Int(count) - local)
        return offset + local + (local < count ? 4 : 0) <= PageFormat.usableByteCount ? cell : nil
    }
}

// SQLite's numbers are big-endian. Its varints have 7 bits in each byte, but 8 in the ninth.
extension [UInt8] {
    func number(at offset: Int, byteCount: Int = 4) -> Int {
        var number = 0
        for place in offset..<offset + byteCount { number = number << 8 | Int(self[place]) }
        return number
    }

    mutating func setNumber(_ number: Int, at offset: Int, byteCount: Int = 4) {
        for place in 0..<byteCount {
            self[offset + place] = UInt8(truncatingIfNeeded: number >> (8 * (byteCount - 1 - place)))
        }
    }

    mutating func appendNumber(_ number: Int) {
        for place in 0..<4 { append(UInt8(truncatingIfNeeded: number >> (24 - 8 * place))) }
    }

    func treeVarint(at offset: inout Int) -> Int64? {
        var value: Int64 = 0
        let ninth = offset + 8
        while offset < count {
            let byte = Int64(self[offset])
            offset += 1
            if offset > ninth { return value << 8 | byte }
            value = value << 7 | byte & 0x7F
            if byte < 0x80 { return value }
        }
        return nil
    }

    static func treeVarintByteCount(_ value: Int64) -> Int { Swift.min(9, (70 - (value | 1).leadingZeroBitCount) / 7) }

    mutating func appendTreeVarint(_ value: Int64) {
        let count = Self.treeVarintByteCount(value)
        let extra = count == 9 ? 1 : 0
        for place in 1..<count { append(UInt8(truncatingIfNeeded: value >> (7 * (count - place) + extra)) | 0x80) }
        append(UInt8(truncatingIfNeeded: value) & (count == 9 ? 0xFF : 0x7F))
    }
}
